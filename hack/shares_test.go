// Package hack has only tests of the scripts that choose tests: none may be left without a share.
package hack

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// mostShares limits how seldom a test runs.
const mostShares = 16

// entry is a line of shares.txt.
type entry struct {
	share, seconds int
	name           string // a lane, a test of e2e/ or a subtest
}

func readEntries(t *testing.T) (entries []entry) {
	t.Helper()
	format := regexp.MustCompile(`^([1-9]\d*) +(\d+)\?? +(\S+)$`)
	for line := range strings.Lines(read(t, "shares.txt")) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		fields := format.FindStringSubmatch(line)
		if fields == nil {
			t.Fatalf("hack/shares.txt has the line %q; write SHARE SECONDS NAME", line)
		}
		share, _ := strconv.Atoi(fields[1]) // The pattern admits only digits.
		seconds, _ := strconv.Atoi(fields[2])
		entries = append(entries, entry{share, seconds, fields[3]})
	}
	return entries
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// lanesThatTakeTurns returns the lanes of make test-all that a share runs whole.
func lanesThatTakeTurns(t *testing.T) (lanes []string) {
	t.Helper()
	for _, list := range regexp.MustCompile(`(?m)^TEST_ALL_\w+ *:= (.*)$`).FindAllStringSubmatch(read(t, "../Makefile"), -1) {
		lanes = append(lanes, strings.Fields(list[1])...)
	}
	// Every landing runs lint, and e2e-29 is divided by tests.
	return slices.DeleteFunc(lanes, func(lane string) bool { return lane == "lint" || lane == "e2e-29" })
}

// testsWithEngine returns the tests of the lane e2e-29.
func testsWithEngine(t *testing.T) (tests []string) {
	t.Helper()
	files, err := filepath.Glob("../e2e/*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)
	for _, file := range files {
		source := read(t, file)
		if strings.HasPrefix(source, "//go:build e2e && site\n") { // It has the nightly lane e2e-site.
			continue
		}
		for _, match := range declaration.FindAllStringSubmatch(source, -1) {
			tests = append(tests, match[1])
		}
	}
	return tests
}

func TestEachLaneAndEngineTestHasOneShare(t *testing.T) {
	wanted := slices.Concat(lanesThatTakeTurns(t), testsWithEngine(t))
	lines := map[string]int{}
	for _, e := range readEntries(t) {
		lines[e.name]++
		if lines[e.name] == 2 {
			t.Errorf("hack/shares.txt has %s twice; delete one line", e.name)
		}
		test, _, _ := strings.Cut(e.name, "/")
		if !slices.Contains(wanted, test) {
			t.Errorf("hack/shares.txt has %s, which is no test of e2e/ and no lane that takes turns; rename or delete it", test)
		}
	}
	for _, name := range wanted {
		if lines[name] == 0 {
			t.Errorf("%s belongs to no share; add it to hack/shares.txt, in the share that make shares shows as the shortest", name)
		}
	}
}

// A share skips the subtests that others have. If it also named a part of such a subtest, that part would run nowhere.
func TestNoShareNamesPartOfItsOwnTest(t *testing.T) {
	entries := readEntries(t)
	for _, whole := range entries {
		for _, part := range entries {
			if part.share == whole.share && strings.HasPrefix(part.name, whole.name+"/") {
				t.Errorf("share %d has %s, and also %s; delete the second line, or move it", whole.share, whole.name, part.name)
			}
		}
	}
}

func TestSharesAreFewAndOfSimilarLength(t *testing.T) {
	var lengths [mostShares]int
	count, total := 0, 0
	for _, e := range readEntries(t) {
		if e.share > mostShares {
			t.Fatalf("%s is in share %d; write at most %d", e.name, e.share, mostShares)
		}
		lengths[e.share-1] += e.seconds
		count = max(count, e.share)
		total += e.seconds
	}
	average := total / count
	for i, length := range lengths[:count] {
		if length < average*3/4 || length > average*5/4 {
			t.Errorf("share %d takes %d s, and the average is %d s; move tests in hack/shares.txt", i+1, length, average)
		}
	}
}

// project is a repository that has only share.sh and a list of three shares.
type project struct {
	t   *testing.T
	dir string
}

func newProject(t *testing.T) project {
	t.Helper()
	p := project{t, t.TempDir()}
	const list = "# a comment\n1 9 vm\n1 5 TestA\n1 5 TestAB\n\n2 7 TestA/slow\n2 7 TestAB/slow\n3 4 TestA/slow/er\n3 8 race\n"
	p.must(`mkdir hack; printf %s "$1" >hack/share.sh; chmod +x hack/share.sh; printf %s "$2" >hack/shares.txt`, read(t, "share.sh"), list)
	return p
}

// run returns the words that shell commands print.
func (p project) run(commands string, args ...string) (string, error) {
	cmd := exec.Command("sh", append([]string{"-ec", commands, "sh"}, args...)...)
	cmd.Dir = p.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	out, err := cmd.CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " "), err
}

func (p project) must(commands string, args ...string) string {
	p.t.Helper()
	out, err := p.run(commands, args...)
	if err != nil {
		p.t.Fatalf("%s: %v: %s", commands, err, out)
	}
	return out
}

const commit = "git -c user.name=test -c user.email=test@example.invalid commit -qm test --allow-empty"

func TestCommitsTakeTheSharesInTurn(t *testing.T) {
	p := newProject(t)
	p.must("git init -q")
	var got []string
	for range 4 {
		got = append(got, p.must(commit+"; hack/share.sh number; hack/share.sh number"))
	}
	if diff := cmp.Diff([]string{"2 2", "3 3", "1 1", "2 2"}, got); diff != "" {
		t.Errorf("the shares of four commits, in two runs each (-want +got):\n%s", diff)
	}
}

func TestShareLeavesSubtestsToTheSharesThatNameThem(t *testing.T) {
	p := newProject(t)
	for command, want := range map[string]string{
		"SHARE=1 hack/share.sh lanes":     "e2e-share vm",
		"SHARE=1 hack/share.sh tests":     "TestA TestAB",
		"SHARE=1 hack/share.sh elsewhere": "TestA/slow TestA/slow/er TestAB/slow",
		"SHARE=2 hack/share.sh lanes":     "e2e-share",
		"SHARE=2 hack/share.sh elsewhere": "TestA/slow/er",
		"SHARE=3 hack/share.sh tests":     "TestA/slow/er",
		"SHARE=3 hack/share.sh elsewhere": "",
		"hack/share.sh summary":           "SHARE SECONDS TESTS OTHER LANES 1 19 2 vm 2 14 2 3 12 1 race",
	} {
		if got := p.must(command); got != want {
			t.Errorf("%s prints %q, want %q", command, got, want)
		}
	}
}

func TestShareIsRefusedIfItIsUnknown(t *testing.T) {
	p := newProject(t)
	const (
		noHistory = "this copy lacks the history that chooses a share; use a whole clone (git fetch --unshallow completes one)"
		shallow   = "git init -q; git add hack; " + commit + "; " + commit + `; git clone -q --depth 1 "file://$PWD" shallow; shallow/`
	)
	for _, c := range []struct{ command, want string }{
		{"SHARE=4 hack/share.sh lanes", "SHARE=4: no such share; write a number from 1 to 3"},
		{"SHARE=0 hack/share.sh tests", "SHARE=0: no such share; write a number from 1 to 3"},
		{"SHARE='1 2' hack/share.sh number", "SHARE=1 2: no such share; write a number from 1 to 3"},
		{"hack/share.sh number", noHistory},
		{shallow + "hack/share.sh number", noHistory},
	} {
		if got, err := p.run(c.command); err == nil || got != c.want {
			t.Errorf("%s: %v, %q; want the refusal %q", c.command, err, got, c.want)
		}
	}
}
