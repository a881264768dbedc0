"""The usual forms of the marker `in_ci`. ../README.md has the rule by which a test gets one."""

import pytest

# For a test with `service`, which otherwise runs on both databases.
on_postgres = pytest.mark.in_ci(database="postgres")
# For a test with a site, which otherwise runs on PostgreSQL, and for an exception to a file's `on_postgres`.
on_both = pytest.mark.in_ci(database="postgres mysql")
# For a rule that the binary implements. Node's worker starts faster than Python's.
rule_of_consign = pytest.mark.in_ci(language="node")
# For a worker test of a loss, a leak, a duplicate or the order, whose rule Java implements itself.
also_on_spring = pytest.mark.also_in_ci(library="boot4", database="postgres")
# For what only a script has, such as its exit codes. test_starter.py has the counterparts.
only_scripts = pytest.mark.only_worker(language="python node")
