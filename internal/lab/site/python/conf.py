"""Sphinx's settings for the API reference of the Python SDK."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[4] / "sdk" / "python"))

project = html_title = "Reparto for Python"
extensions = ["sphinx.ext.autodoc", "sphinx.ext.napoleon"]
default_role = "py:obj"
autodoc_default_options = {"members": True, "inherited-members": "BaseException,str,int,tuple,dict"}
autodoc_member_order = "bysource"
autodoc_mock_imports = ["agents", "django", "openai", "pydantic", "sentry_sdk"]
napoleon_use_ivar = True
html_show_copyright = False
html_copy_source = False
html_theme_options = {"page_width": "1200px"}
