//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// traffic lists the kinds of traffic that the policy tests send, each with its letter in the tables.
var traffic = []struct{ letter, proto, port string }{
	{"T", "tcp", "80"}, {"t", "tcp", "8080"}, {"U", "udp", "53"}, {"u", "udp", "5353"}, {"i", "icmp", ""},
}

// matrix has the letters of the allowed traffic for each pair of groups, "FROM>TO". All other traffic is dropped.
type matrix map[string]string

// readMatrix reads a table whose first line names the groups that receive.
func readMatrix(table string) matrix {
	m := matrix{}
	lines := strings.Split(strings.TrimSpace(table), "\n")
	to := strings.Fields(lines[0])
	for _, l := range lines[1:] {
		f := strings.Fields(l)
		for i, letters := range f[1:] {
			m[f[0]+">"+to[i]] = strings.Trim(letters, "-")
		}
	}
	return m
}

// These are the rules of the first policy, and their matrix, worked out by hand. Containers of the row "mixed" are in
// the groups api and guest. Those of the row "guest" name no group.
const (
	firstAllow = "web -> api tcp 80 udp 53; api -> db,cache tcp 8000-8100 udp 5353; * -> web tcp 80 icmp; ops -> *; " +
		"cache -> cache udp 53,5353; db,cache -> ops icmp"
	firstDeny = "guest -> web icmp; ops -> db udp 53; * -> guest tcp 8080"

	firstMatrix = `
		web    api    db     cache  ops    guest  mixed
	web     Ti     TU     -      -      -      -      TU
	api     Ti     -      tu     tu     -      -      -
	db      Ti     -      -      -      i      -      -
	cache   Ti     -      -      Uu     i      -      -
	ops     TtUui  TtUui  Ttui   TtUui  TtUui  TUui   TUui
	guest   T      -      -      -      -      -      -
	mixed   T      -      tu     tu     -      -      -`
)

// groupsOf returns the value of the option group for the containers of a row, "" for none.
func groupsOf(row string) string {
	switch row {
	case "mixed":
		return "api,guest"
	case "guest":
		return ""
	}
	return row
}

var rows = []string{"web", "api", "db", "cache", "ops", "guest", "mixed"}

// member is a container of a row of the matrix.
type member struct {
	harness.Container
	row string
}

// TestPolicyMatrixIsEnforcedAcrossHosts tries every cell: each group to each other one, on the same host and from host
// to host, IPv4 and IPv6, TCP, UDP and echo requests.
func TestPolicyMatrixIsEnforcedAcrossHosts(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 2)
	all.Join(t)
	all.Network(t, "blue", "-o", "policy=closed", "-o", "allow="+firstAllow, "-o", "deny="+firstDeny, "-o", "group=guest")
	list := populate(t, all, "blue")
	want := readMatrix(firstMatrix)
	checkCells(t, "the policy of network create", list, want)
	checkOracle(t, all[0], list, want)

	// Set further policies while the containers run. The other hosts learn them from the first.
	for range harness.Many(t, 5, 1, "more random policies") {
		seed := rand.Uint64()
		text, want := randomPolicy(seed)
		const applied = "has the policy that was set on host"
		before := countLogLines(t, all[1], applied)
		all[0].SetPolicy(t, "blue", text)
		waittest.For(t, "host2 applies the policy", func() error {
			if countLogLines(t, all[1], applied) == before {
				return errors.New("its log does not say so")
			}
			return nil
		})
		checkCells(t, fmt.Sprintf("random policy %d, set on host1", seed), list, want)
		checkOracle(t, all[1], list, want)
	}
	for _, e := range all {
		e.RemoveAll(t)
	}
	for _, e := range all {
		e.CheckClean(t)
	}
}

// TestPolicyMatrixIsEnforcedOnBridge tries every cell of the policy matrix on a bridge network.
//
//tier:everyday who may talk to whom
func TestPolicyMatrixIsEnforcedOnBridge(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6,
		"-o", "policy=closed", "-o", "allow="+firstAllow, "-o", "deny="+firstDeny, "-o", "group=guest")
	list := populate(t, harness.Members{e}, "net1")
	want := readMatrix(firstMatrix)
	checkCells(t, "the policy of network create", list, want)
	checkOracle(t, e, list, want)
	e.RemoveAll(t)
	e.CheckClean(t)
}

// populate starts a container of each row on every host. The first host gets a second container of some rows, to test
// traffic within a group.
func populate(tb testing.TB, all harness.Members, network string) []member {
	tb.Helper()
	var list []member
	for i, e := range all {
		for _, row := range rows {
			list = append(list, member{harness.Container{Engine: e, Name: fmt.Sprintf("%s-%d", row, i+1)}, row})
		}
	}
	for _, row := range []string{"api", "cache"} {
		list = append(list, member{harness.Container{Engine: all[0], Name: row + "-0"}, row})
	}
	var wait sync.WaitGroup
	failed := make([]error, len(list))
	for i, m := range list {
		wait.Go(func() {
			to := "name=" + network
			if g := groupsOf(m.row); g != "" {
				to += `,"driver-opt=group=` + g + `"`
			}
			failed[i] = m.Engine.TryRun(m.Name, "--network", to, harness.Image, "/probe", "serve", "tcp:80", "tcp:8080", "udp:53", "udp:5353")
		})
	}
	wait.Wait()
	if err := errors.Join(failed...); err != nil {
		tb.Fatal(err)
	}
	for i, m := range list {
		list[i].Addrs = m.Engine.Addresses(tb, m.Name, network)
	}
	return list
}

// cell is one kind of traffic from one container to another, and whether the policy allows it.
type cell struct {
	from, to member
	target   string // the argument of "probe ask"
	passes   bool
}

// cells returns every kind of traffic between every pair of containers, with the verdict of the matrix.
func cells(list []member, want matrix) (all []cell) {
	for _, from := range list {
		for _, to := range list {
			if from.Name == to.Name {
				continue
			}
			for _, a := range to.Addrs {
				for _, x := range traffic {
					target := x.proto + "/" + a
					if x.port != "" {
						target = x.proto + "/" + net.JoinHostPort(a, x.port)
					}
					all = append(all, cell{from, to, target, strings.Contains(want[from.row+">"+to.row], x.letter)})
				}
			}
		}
	}
	return all
}

// checkCells compares every cell with the matrix. A policy takes time to reach all hosts, so checkCells retries until
// the allowed traffic passes. Forbidden traffic must never pass. It is sent along with the allowed traffic, so it has
// had time to arrive once the allowed traffic has its replies.
func checkCells(tb testing.TB, what string, list []member, want matrix) {
	tb.Helper()
	all := cells(list, want)
	try, timeout := 0, time.Second*harness.Suite.Slow
	waittest.For(tb, what, func() error {
		try++
		leaks, lacks := probeCells(list, all, timeout)
		if len(leaks) > 0 {
			tb.Fatalf("%s: %d of %d cells pass that must not, such as\n%s", what, len(leaks), len(all), some(leaks))
		}
		if len(lacks) > 0 {
			timeout = min(2*timeout, waittest.Timeout/4)
			return fmt.Errorf("%d of %d cells do not pass, such as\n%s", len(lacks), len(all), some(lacks))
		}
		return nil
	})
	harness.Note("%s: %d cells, %s, attempt %d", tb.Name(), len(all), what, try)
}

// probeCells sends the traffic of all cells at once. It returns the forbidden cells that got a reply, and the allowed
// cells that got none.
func probeCells(list []member, all []cell, timeout time.Duration) (leaks, lacks []string) {
	var mu sync.Mutex
	var wait sync.WaitGroup
	for _, from := range list {
		mine := slices.DeleteFunc(slices.Clone(all), func(c cell) bool { return c.from.Name != from.Name })
		args := []string{"ask", "-timeout", timeout.String()}
		for _, c := range mine {
			args = append(args, c.target)
		}
		wait.Go(func() {
			out, err := from.Probe(args...)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				lacks = append(lacks, err.Error())
			}
			for _, c := range mine {
				text := fmt.Sprintf("%s to %s, %s", c.from.Name, c.to.Name, c.target)
				switch answered := strings.Contains(out+"\n", c.target+" answer\n"); {
				case answered && !c.passes:
					leaks = append(leaks, text)
				case !answered && c.passes:
					lacks = append(lacks, text)
				}
			}
		})
	}
	wait.Wait()
	return leaks, lacks
}

// some returns the first lines of a long list.
func some(list []string) string {
	slices.Sort(list)
	return strings.Join(list[:min(len(list), 20)], "\n")
}

// randomPolicy returns a closed policy and its matrix. The matrix comes first, and the rules follow from it.
func randomPolicy(seed uint64) (policy string, want matrix) {
	r, want := rand.New(rand.NewPCG(seed, 0)), matrix{}
	policy = "policy=closed\n"
	groups := []string{"web", "api", "db", "cache", "ops", "guest"}
	for _, from := range groups {
		for _, to := range groups {
			for _, x := range traffic {
				if r.IntN(3) > 0 {
					continue
				}
				want[from+">"+to] += x.letter
				policy += strings.TrimSpace(fmt.Sprintf("allow %s -> %s %s %s", from, to, x.proto, x.port)) + "\n"
			}
		}
	}
	// A container in two groups has the permissions of both.
	for _, other := range append(groups, "mixed") {
		for _, g := range []string{"api", "guest"} {
			if other != "mixed" {
				want["mixed>"+other] += want[g+">"+other]
				want[other+">mixed"] += want[other+">"+g]
				continue
			}
			want["mixed>mixed"] += want[g+">api"] + want[g+">guest"]
		}
	}
	return policy, want
}

// checkOracle compares the matrix with the verdicts of "weft policy test" on this host, for one container of each
// row. Without the nightly cases, it tests only one kind of traffic per pair.
func checkOracle(tb testing.TB, e *harness.Engine, list []member, want matrix) {
	tb.Helper()
	all := harness.Nightly("weft policy test for all kinds of traffic")
	for i, from := range list[:len(rows)] {
		for j, to := range list[len(list)-len(rows)-2:][:len(rows)] { // The receivers are on the last host.
			for k, x := range traffic {
				if from.Name == to.Name || !all && (i+j)%len(traffic) != k {
					continue
				}
				answer := "refused by"
				if strings.Contains(want[from.row+">"+to.row], x.letter) {
					answer = "allowed by"
				}
				args := []string{"policy", "test", from.Addrs[0], to.Addrs[0], x.proto}
				if x.port != "" {
					args = append(args, x.port)
				}
				if out, err := e.Weft(tb, args...); !strings.HasPrefix(out, answer) {
					tb.Errorf("%s for %s and %s: %q %v, and the containers do otherwise", strings.Join(args, " "), from.Name, to.Name, out, err)
				}
			}
		}
	}
}
