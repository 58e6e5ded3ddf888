"""Does the backup restore?"""
