//go:build e2e

package daemon

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// etcdSettings are those of a host that would remove another after a second.
var etcdSettings = []string{"STORE=etcd://127.0.0.1:2379", "GRACE=1s"}

// restartWith restarts the host's plugin with other settings.
func (h *policyHost) restartWith(settings ...string) {
	h.t.Helper()
	h.Stop(h.t)
	h.Plugin = servetest.StartIn(h.t, h.ns, h.dir, slices.Concat(settings, []string{"UNDERLAY=lan0"})...)
	h.AwaitServing(h.t)
}

// runOnEach gives each host the network and a container, and waits until all hosts know all containers.
func runOnEach(t *testing.T, all []*policyHost) (boxes []policyBox) {
	t.Helper()
	for _, h := range all {
		if status, answer := h.create(""); status != 200 {
			t.Fatal(answer)
		}
		boxes = append(boxes, h.run("box", "", h.n))
	}
	awaitSpread(t, boxes)
	return boxes
}

// hostFinding is a finding of weft doctor.
type hostFinding struct{ Code, Subject, ID, Detail, Do string }

// awaitClusterFindings waits until doctor's findings about etcd and other hosts have exactly these codes.
func (h *policyHost) awaitClusterFindings(codes ...string) (found []hostFinding) {
	h.t.Helper()
	waittest.For(h.t, fmt.Sprintf("doctor on host %d reports %v", h.n, codes), func() error {
		_, out, errs := h.Weft(h.t, "doctor", "--json")
		var report struct{ Findings []hostFinding }
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return fmt.Errorf("%w: %s%s", err, out, errs)
		}
		found = slices.DeleteFunc(report.Findings, func(f hostFinding) bool {
			return !strings.HasPrefix(f.Code, "etcd-") && !strings.HasPrefix(f.Code, "host-")
		})
		if !slices.EqualFunc(found, codes, func(f hostFinding, code string) bool { return f.Code == code }) {
			return fmt.Errorf("it reports %+v", found)
		}
		return nil
	})
	return found
}

// wantLastingTraffic checks for longer than a lease of etcd and the grace time that two containers stay connected.
func wantLastingTraffic(t *testing.T, a, b policyBox) {
	t.Helper()
	for start := time.Now(); time.Since(start) < 10*time.Second; time.Sleep(200 * time.Millisecond) {
		if !hasNeighbors(a.host.ns, b.addrs...) || !hasNeighbors(b.host.ns, a.addrs...) {
			t.Fatal("a host has removed the other")
		}
	}
	if !a.dials(b.addrs[0], 80, waittest.Timeout) {
		t.Fatal("the containers are cut off")
	}
}

// hostsWithEtcd returns two hosts that meet in etcd, and a container on each.
func hostsWithEtcd(t *testing.T, etcd *etcdtest.Cluster) ([]*policyHost, []policyBox) {
	t.Helper()
	all, _ := policyHosts(t, 2)
	for _, h := range all {
		servetest.Forward(t, h.ns, "127.0.0.1:2379", strings.TrimPrefix(etcd.Endpoints, "etcd://"))
		h.restartWith(etcdSettings...)
	}
	return all, runOnEach(t, all)
}

func TestTrafficOutlastsRestartsWhileEtcdIsDown(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, etcdtest.Config{})
	all, boxes := hostsWithEtcd(t, etcd)
	etcd.StopAll()
	for range 2 { // The second process reads what the first has saved during the outage.
		all[0].restartWith(etcdSettings...)
		wantLastingTraffic(t, boxes[0], boxes[1])
	}
	all[0].awaitClusterFindings("etcd-unavailable")
	etcd.StartAll()
	all[0].awaitClusterFindings()
}

func TestTrafficOutlastsFullEtcdAndDoctorNamesCure(t *testing.T) {
	t.Parallel()
	netnstest.Program(t, "etcdctl")
	etcd := etcdtest.Start(t, etcdtest.Config{Quota: 4 << 20})
	all, boxes := hostsWithEtcd(t, etcd)
	etcd.Fill()
	all[0].awaitClusterFindings("etcd-full")
	all[1].restartWith(etcdSettings...)
	wantLastingTraffic(t, boxes[0], boxes[1])
	all[1].awaitClusterFindings("etcd-full")
	finding := all[0].awaitClusterFindings("etcd-full")[0]
	if !strings.Contains(finding.Detail, "NOSPACE") {
		t.Errorf("doctor does not name the alarm: %+v", finding)
	}
	for _, command := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(finding.Do, -1) {
		typed := exec.Command("sh", "-c", command[1])
		typed.Env = servetest.Env("ETCDCTL_ENDPOINTS=" + strings.TrimPrefix(etcd.Endpoints, "etcd://"))
		if out, err := typed.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command[1], err, out)
		}
	}
	for _, h := range all {
		h.awaitClusterFindings()
	}
	awaitSpread(t, append(boxes, all[1].run("new", "", 3)))
}

// The finding and the metric name the dead host, during its grace time and afterwards.
func TestDeadHostCausesOneFindingOnEachOtherHost(t *testing.T) {
	t.Parallel()
	all, _ := policyHosts(t, 3)
	for i, grace := range []string{"1h", "1s", "1h"} {
		all[i].ns.Exec("ip", "link", "set", "lo", "up")
		all[i].restartWith(testToken("192.0.2.1,192.0.2.2,192.0.2.3"), "GRACE="+grace, "METRICS=:9793")
	}
	runOnEach(t, all)
	scrape := func(h *policyHost) string {
		return h.ns.Exec("busybox", "wget", "-q", "-Y", "off", "-O", "-", "http://127.0.0.1:9793/metrics")
	}
	dead := all[2]
	id := regexp.MustCompile(`(?m)^weft_info\{.*\b(id="\w+")`).FindStringSubmatch(scrape(dead))
	if id == nil {
		t.Fatal("weft_info lacks the host's ID")
	}
	dead.ns.Exec("ip", "link", "set", "lan0", "down")
	dead.Kill()
	all[1].AwaitLog(t, "removed the forwarding entries")
	want := regexp.MustCompile(`^weft_findings\{code="host-unreachable".*\} 1\nweft_peer_unreachable\{peer=".+",` + id[1] + `\} 1\n$`)
	for _, h := range all[:2] {
		waittest.Until(t, "the dead host is missed as a configured peer", func() bool { return len(statusOf(t, h.Plugin).Cluster.Warnings) > 0 })
		waittest.For(t, fmt.Sprintf("host %d has one finding, about the dead host", h.n), func() error {
			lines := regexp.MustCompile(`(?m)^weft_(findings|peer_unreachable)\{.*\n`).FindAllString(scrape(h), -1)
			if got := strings.Join(lines, ""); !want.MatchString(got) {
				return fmt.Errorf("its metrics have\n%s", got)
			}
			return nil
		})
		if f := h.awaitClusterFindings("host-unreachable")[0]; !strings.Contains(f.Do, "weft cluster forget") {
			t.Errorf("host %d does not say how to remove the dead one: %+v", h.n, f)
		}
	}
}
