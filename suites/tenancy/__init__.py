"""Do tenants stay apart?"""
