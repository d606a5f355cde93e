"""What the scripts of all suites share. It needs only the standard library.

`cargo xtask` puts `interop/python` into PYTHONPATH. Do the same to run a script by hand.
"""
