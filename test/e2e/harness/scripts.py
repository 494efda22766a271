"""Imports a script by its path, also one whose name does not end in .py."""

import importlib.machinery
import importlib.util
import sys
from pathlib import Path


def load_script(path):
    name = Path(path).stem
    loader = importlib.machinery.SourceFileLoader(name, str(path))
    module = sys.modules[name] = importlib.util.module_from_spec(importlib.util.spec_from_loader(name, loader))
    loader.exec_module(module)
    return module
