"""Which tests a change selects, on a small build graph."""
import unittest
import xml.etree.ElementTree as ET

from tools.affected_tests import affected_tests

GRAPH = ET.fromstring("""<query>
<source-file name="//a:a.cc"/><source-file name="//b:corpus/1"/><source-file name="//d:a.md"/>
<rule class="genrule" name="//a:join">
  <rule-input name="//a:a.cc"/><rule-output name="//a:joined.cc"/></rule>
<rule class="cc_library" name="//a:a"><rule-input name="//a:joined.cc"/></rule>
<rule class="cc_test" name="//a:test"><rule-input name="//a:a"/></rule>
<rule class="cc_test" name="//b:test">
  <rule-input name="//a:a"/><rule-input name="//b:corpus/1"/></rule>
<rule class="py_test" name="//c:test">
  <list name="tags"><string value="cluster"/></list><rule-input name="//a:a"/></rule>
<rule class="cc_test" name="//c:sweep">
  <list name="tags"><string value="slow"/></list><rule-input name="//a:a"/></rule>
</query>""")
USERS_OF_A = {"//a:test": "nearest", "//b:test": "unit", "//c:test": "cluster"}


class AffectedTestsTest(unittest.TestCase):
    def test_a_source_or_build_file_selects_all_its_users(self):
        for file in ("a/a.cc", "a/BUILD.bazel"):
            self.assertEqual(affected_tests(GRAPH, [file], set()), USERS_OF_A)

    def test_a_file_that_no_test_reads_selects_nothing(self):
        self.assertEqual(affected_tests(GRAPH, ["d/a.md", "a/README.md", "LICENSE"], set()), {})

    def test_changed_and_deleted_data(self):
        for file in ("b/corpus/1", "b/corpus/2"):
            self.assertEqual(affected_tests(GRAPH, [file], {"b/corpus/2"}), {"//b:test": "nearest"})

    def test_build_settings_select_everything(self):
        for file in (".bazelrc", "bazel/joined.bzl"):
            self.assertEqual(affected_tests(GRAPH, [file], set()).keys(), USERS_OF_A.keys())


if __name__ == "__main__":
    unittest.main()
