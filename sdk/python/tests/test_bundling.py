"""A bundler, such as PyInstaller, ships only the modules that import statements reach."""

import modulefinder
import subprocess
import sys
import zipfile
from pathlib import Path

import reparto
from reparto import _stored_names

SDK = Path(reparto.__file__).parent.parent


def test_bundle_imports_and_has_the_stored_names(tmp_path):
    main = tmp_path / "__main__.py"
    main.write_text("import reparto; print(reparto.__file__, reparto.TaskInfo.__module__)")
    finder = modulefinder.ModuleFinder(path=[str(SDK)])
    finder.import_hook("reparto")
    with zipfile.ZipFile(bundle := tmp_path / "app.zip", "w") as files:
        files.write(main, main.name)
        for module in finder.modules.values():
            if module.__file__:
                files.write(module.__file__, Path(module.__file__).relative_to(SDK))
    printed = subprocess.check_output([sys.executable, bundle], cwd=tmp_path, text=True)
    assert printed == f"{bundle / 'reparto' / '__init__.py'} reparto._info\n"


def test_whole_package_has_each_stored_name():
    names = " ".join(_stored_names._MODULES.values()).split()
    assert [name for name in names if f"reparto._{name}" not in sys.modules] == []
