"""What the scripts of all suites share.

`servers` needs psycopg, and `fixtures` and `reporter` are plug-ins of pytest. The other modules need
only the standard library.

`cargo xtask` puts `interop/python` into PYTHONPATH. Do the same to run a script by hand.
"""
