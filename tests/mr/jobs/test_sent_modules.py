"""A job takes along the modules beside its functions, and a flow knows their classes before it pickles its first job."""

import pickle
import sys
from types import ModuleType

import pytest

from bloompy_mr import Job
from bloompy_mr.jobs import jobfile

SOURCE = """
class Value:
    pass

def map(key, line):
    yield from VALUES
"""


@pytest.mark.parametrize("directory", ["{root}/shop", "{root}/other/../shop", "shop"])
def test_modules_beside_a_job_and_within_its_package_are_sent(directory, tmp_path, monkeypatch):
    def load(name, file):
        module = ModuleType(name)
        module.__file__ = f"{directory.format(root=tmp_path)}/{file}"
        monkeypatch.setitem(sys.modules, name, module)
        exec(SOURCE, vars(module))
        return module

    monkeypatch.chdir(tmp_path)
    load("shop", "__init__.py")
    job = load("shop.job", "job.py")
    sent = [load("beside", "beside.py").Value, load("shop.inner.prices", "inner/prices.py").Value]
    job.VALUES = [*sent, load("elsewhere", "../elsewhere.py").Value]
    assert jobfile.classes_sent_with([job.map]) == sent
    *_, pickled_classes = pickle.loads(jobfile.pickled(Job(map=job.map)))
    assert pickled_classes == sent
