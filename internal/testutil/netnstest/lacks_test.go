package netnstest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// verdict is a fake test that Lacks may end. It records the output.
type verdict struct {
	testing.TB
	name, said string
}

func (v *verdict) Name() string { return v.name }

func (v *verdict) Skipf(format string, args ...any) {
	v.said = "skip: " + fmt.Sprintf(format, args...)
}

func (v *verdict) Fatalf(format string, args ...any) {
	v.said = "fail: " + fmt.Sprintf(format, args...)
}

// Lacks skips only tests that `make vm` runs. Any other test fails, with its name in the message.
func TestLacksSkipsOnlyTestsListedForTheVM(t *testing.T) {
	list := vm
	vm = "# a comment\none TestA\none TestB/listed\nother TestC nightly\n"
	t.Cleanup(func() { vm = list })
	const unlisted = "add %q to internal/testutil/netnstest/vm.txt"
	for _, x := range []struct{ pkg, test, require, verdict, says string }{
		{"one", "TestA", "", "skip", "make vm has one"},
		{"one", "TestA/any/below", "", "skip", "make vm has one"},
		{"one", "TestA", "1", "fail", "was to have all"},
		{"one", "TestAB", "", "fail", fmt.Sprintf(unlisted, "one TestAB")},
		{"two", "TestA", "", "fail", fmt.Sprintf(unlisted, "two TestA")},
		{"one", "TestB", "", "fail", fmt.Sprintf(unlisted, "one TestB")},
		{"one", "TestB/listed", "", "skip", "make vm has one"},
		{"one", "TestB/listed_too", "", "fail", fmt.Sprintf(unlisted, "one TestB/listed_too")},
		{"other", "TestC", "", "skip", "make vm has one"},
		{"", "TestA", "", "fail", fmt.Sprintf(unlisted, " TestA")},
	} {
		t.Setenv("REQUIRE_KERNEL", x.require)
		v := &verdict{TB: t, name: x.test}
		lacks(v, x.pkg, "wheels", errors.New("no such device"))
		if !strings.HasPrefix(v.said, x.verdict+": ") || !strings.Contains(v.said, "wheels") || !strings.Contains(v.said, x.says) {
			t.Errorf("%+v: said %q", x, v.said)
		}
	}
}

// The test requires a link kind that no kernel supports, and is not in vm.txt.
func TestNeedsFailsUnlistedTestForUnknownLinkKind(t *testing.T) {
	NeedRoot(t)
	t.Setenv("REQUIRE_KERNEL", "")
	v := &verdict{TB: t, name: t.Name()}
	Needs(v, "nosuchkind")
	want := `add "internal/testutil/netnstest ` + t.Name() + `"`
	if !strings.HasPrefix(v.said, "fail: ") || !strings.Contains(v.said, want) || !strings.Contains(v.said, "nosuchkind") {
		t.Errorf("said %q, want %q and the kind", v.said, want)
	}
}

// vm.txt must name existing tests, in sorted order. `make vm` checks that they and their subtests ran.
func TestVMListNamesExistingTestsInOrder(t *testing.T) {
	var before string
	n := 0
	for l := range strings.Lines(vm) {
		l = strings.TrimSuffix(l, "\n")
		if strings.HasPrefix(l, "#") {
			continue
		}
		n++
		f := strings.Fields(l)
		if len(f) < 2 || len(f) > 3 || len(f) == 3 && f[2] != "nightly" || strings.Join(f, " ") != l {
			t.Errorf("%q: want PACKAGE TEST, or PACKAGE TEST nightly", l)
			continue
		}
		if l <= before {
			t.Errorf("%q is after %q", l, before)
		}
		before = l
		top, _, _ := strings.Cut(f[1], "/")
		if !slices.Contains(testsOf(t, f[0]), top) {
			t.Errorf("%s has no %s", f[0], top)
		}
	}
	if n != len(entries()) || n == 0 {
		t.Errorf("%d lines, %d entries", n, len(entries()))
	}
}

// testsOf returns all tests of a package, for any build tags.
func testsOf(t *testing.T, pkg string) (all []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("../../..", pkg, "*_test.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no tests in %s: %v", pkg, err)
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range strings.Split(string(b), "\nfunc Test")[1:] {
			name, _, _ := strings.Cut(declaration, "(")
			all = append(all, "Test"+name)
		}
	}
	return all
}

// Tests may be skipped only through Lacks or in the files listed here. Otherwise, a test could run nowhere.
func TestOnlyApprovedFilesSkipTests(t *testing.T) {
	allowed := map[string]string{
		"internal/testutil/netnstest/lacks.go":         "itself",
		"internal/testutil/netnstest/lacks_test.go":    "its tests",
		"internal/testutil/netnstest/program.go":       "make deps-all installs all programs, which REQUIRE_PROGRAMS=1 asks for",
		"internal/testutil/netnstest/netns.go":         "a test may lack privileges, which REQUIRE_NETNS=1 asks for",
		"internal/testutil/netnstest/netns_test.go":    "leaves a namespace by it",
		"internal/testutil/tiertest/tiertest.go":       "make test-all or make nightly runs it",
		"internal/store/full_test.go":                  "the same",
		"internal/testutil/releasetest/releasetest.go": "a copy of the project may lack its history, which REQUIRE_HISTORY=1 asks for",
		"e2e/lease_names_test.go":                      "it is about engines before 29, and make older-engines runs it",
		"e2e/guarantees_test.go":                       "each way needs Docker 29 or 20.10, and make test-all runs both",
		"e2e/swarm_returning_node_test.go":             "it needs Docker 29, with which make test-all runs it",
		"e2e/bystander_test.go":                        "it needs Docker 29, with which make test-all runs it",
		"e2e/rename_test.go":                           "it needs Docker 29, with which make test-all runs it",
		"e2e/policy_former_groups_test.go":             "it needs Docker 29, with which make test-all runs it",
		"e2e/host_identity_test.go":                    "it needs Docker 29, with which make nightly runs it",
		"e2e/dhcp_servers_test.go":                     "it needs Docker 29, with which make nightly runs it",
		"e2e/engine_crash_test.go":                     "it needs Docker 29, with which make nightly runs it",
		"e2e/plugin_disabled_test.go":                  "it needs Docker 29, with which make nightly runs it",
		"e2e/cut_off_test.go":                          "it needs Docker 28 or later, and make test-all runs it with 29",
		"e2e/address_pin_power_cut_test.go":            "it is about engines before 29, and make nightly runs them",
		"e2e/neutron_test.go":                          "it needs Docker 28 or later, and make nightly runs it with 29",
		"e2e/linked_pages_test.go":                     "it follows pages that are written for Docker 29, and make nightly runs it with 29",
		"e2e/vpn_guide_test.go":                        "it needs the Compose of Docker 28 or later, and make nightly runs it with 28 and 29",
		"e2e/lock_down_guide_test.go":                  "it needs Docker 29, with which make nightly runs it",
		"e2e/script_guide_test.go":                     "it needs Docker 29, with which make nightly runs it",
		"e2e/move_service_guide_test.go":               "it needs Docker 29, with which make nightly runs it",
		"e2e/lan_start_test.go":                        "it needs Docker 29, with which make test-all runs it",
		"e2e/released_test.go":                         "make released runs it",
		"e2e/reachability_test.go":                     "it needs Docker 29, with which make test-all runs it",
		"e2e/ipv6_forwarding_test.go":                  "the nftables backend needs Docker 29, with which make nightly runs it",
		"e2e/endpoint_sysctls_test.go":                 "Docker before 27 has no sysctls for an endpoint",
		"e2e/remedies_engines_test.go":                 "some faults need a certain engine or Compose, and make nightly has each",
		"e2e/network_update_members_test.go":           "one case cannot use the Compose of Docker 26, and make test-all runs it with 29",
		"e2e/migrate_startable_test.go":                "older versions of Compose lack parts of the specification, and make nightly runs it with 29",
		"e2e/stock_firewalls_test.go":                  "the nftables backend needs Docker 29, with which make nightly runs it",
		"e2e/compose_edits_test.go":                    "one case needs the Compose of Docker 28 or later, and make test-all runs it with 29",
		"e2e/probes_test.go":                           "it needs Docker 29, with which make nightly runs it",
		"e2e/internal/harness/tier.go":                 "make nightly or make soak runs it",
	}
	skip := regexp.MustCompile(`\b(t|tb|b)\.Skip(f|Now)?\(`)
	seen := 0
	err := filepath.WalkDir("../../..", func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := d.Name(); d.IsDir() && (name == "build" || name == ".git") {
			return filepath.SkipDir
		}
		name := strings.TrimPrefix(path, "../../../")
		if !strings.HasSuffix(name, ".go") || allowed[name] != "" {
			return nil
		}
		seen++
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		n := 0
		for l := range strings.Lines(string(b)) {
			n++
			if strings.Contains(l, ".Skip") && skip.MatchString(l) { // strings.Contains comes first, because the regexp alone takes seconds.
				t.Errorf("%s:%d skips a test: call netnstest.Lacks where the kernel lacks something, give a reason in this test otherwise", name, n)
			}
		}
		return nil
	})
	if err != nil || seen < 100 {
		t.Errorf("looked through %d files: %v", seen, err)
	}
}
