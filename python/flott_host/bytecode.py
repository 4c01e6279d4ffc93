"""Keeps the bytecode of the embedded packages, also where PYTHONDONTWRITEBYTECODE is set, as in many container images."""

import os
import sys


def compile_once() -> None:
    """Each process of a job would otherwise compile them anew. The user's modules are left alone."""
    if sys.dont_write_bytecode and not os.path.exists(__spec__.cached or __file__):
        import compileall

        compileall.compile_dir(os.path.dirname(os.path.dirname(__file__)), quiet=2)
