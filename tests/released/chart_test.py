"""The Helm chart keeps every released value: its default, what it accepts, and its use."""
import json
import re
import unittest
from pathlib import Path

import yaml  # type: ignore[import]

CHART = Path("daemons/csi/chart")
RELEASES = sorted(path.parent for path in Path("tests/released").glob("*/chart_values.yaml"))
# Each of these maps is one value, so a further entry changes its default.
MAPS = ("nodeSelector", "resources", "parameters", "tags", "volumeAttributesClasses")


def flattened(values, path=()):
    """{("cluster", "port"): 7480, ...}"""
    found = {}
    for key, value in values.items():
        is_group = isinstance(value, dict) and value and key not in MAPS
        found |= flattened(value, (*path, key)) if is_group else {(*path, key): value}
    return found


def defaults(path):
    return flattened(yaml.safe_load(path.read_bytes()))


def new_rules(released, now, values, path="values"):
    """The rules of the schema `now` that could refuse what the release accepted for `values`."""
    found = [f"{path}: {rule}" for rule in now.keys() - {"properties", "description"}
             if now[rule] != released.get(rule)]
    before, after = released.get("properties", {}), now.get("properties", {})
    if not isinstance(values, dict) or not values:  # The user chooses the keys.
        values = dict.fromkeys({*before, *after})
    for key, value in values.items():
        if key in after:
            found += new_rules(before.get(key, {}), after[key], value, f"{path}.{key}")
        elif now.get("additionalProperties") is False:
            found.append(f"{path}.{key}: not allowed")
    return found


class ChartTest(unittest.TestCase):
    def setUp(self):
        self.assertTrue(RELEASES, "no release has chart_values.yaml")

    def test_defaults(self):
        now = defaults(CHART / "values.yaml")
        for release in RELEASES:
            released = defaults(release / "chart_values.yaml")
            self.assertEqual({key: now.get(key, "missing") for key in released}, released,
                             f"these are the defaults of release {release.name}")

    def test_the_schema_is_no_stricter(self):
        now = json.loads((CHART / "values.schema.json").read_bytes())
        for release in RELEASES:
            released = json.loads((release / "chart_values.schema.json").read_bytes())
            values = yaml.safe_load((release / "chart_values.yaml").read_bytes())
            self.assertEqual(new_rules(released, now, values), [],
                             f"release {release.name} did not have these rules")

    def test_the_templates_use_each_value(self):
        text = "".join(path.read_text("utf-8") for path in (CHART / "templates").iterdir())
        names = set(re.findall(r"\.(\w+)", " ".join(re.findall(r"(?s)\{\{.*?\}\}", text))))
        for release in RELEASES:
            unused = [key for key in defaults(release / "chart_values.yaml")
                      if not names.issuperset(key)]
            self.assertEqual(unused, [], f"these values had an effect in release {release.name}")


if __name__ == "__main__":
    unittest.main()
