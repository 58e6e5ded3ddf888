"""Does the service stay up?"""
