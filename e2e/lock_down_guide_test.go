//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const lockDownGuide = "../docs/guides/lock-down.md"

// storeImages builds stand-ins for nginx and Redis, because no registry is reachable. The cache echoes, and its client
// keeps one connection open, as redis-cli does.
const storeImages = `mkdir -p store-image/bin; cd store-image; cp /bin/busybox bin
	for program in sh cat httpd nc sleep wget; do ln -f bin/busybox bin/$program; done
	echo '` + welcomePage + `' >index.html
	printf '%s\n' '#!/bin/sh' 'while echo PONG; do sleep 1; done | nc "$2" 6379' >bin/redis-cli
	chmod +x bin/redis-cli
	tar -c . | docker import -c 'CMD ["httpd","-f"]' -c 'STOPSIGNAL KILL' - nginx:alpine
	tar -c . | docker import -c 'CMD ["nc","-ll","-p","6379","-e","cat"]' -c 'STOPSIGNAL KILL' - redis:alpine`

// TestLockDownGuideCommandsWork follows the guide as a member of the group docker, with the engine's own Compose, and
// then lives with the policy. A device on the LAN requests the website all the time.
func TestLockDownGuideCommandsWork(t *testing.T) {
	t.Parallel()
	all := newLockDownHosts(t, 3)
	r := newLockDownReader(t, all)
	r.followsGuide()
	r.changesRules()
	r.restartsEverything()
	r.addsHost(all[2])
	r.client.stop()
	all.End(t)
}

// TestLockDownGuideWorksOnOtherNetworks takes the steps that the guide gives for a project on one host, and for an
// external network.
func TestLockDownGuideWorksOnOtherNetworks(t *testing.T) {
	t.Parallel()
	all := newLockDownHosts(t, 2)
	r := newLockDownReader(t, all)
	r.locksDownMigratedProject()
	r.locksDownExternalNetwork()
	all.End(t)
}

func newLockDownHosts(t *testing.T, n int) harness.Members {
	t.Helper()
	harness.OnlyNightly(t, "the guide to a closed policy")
	if harness.Suite.Version.Major < 29 {
		t.Skip("the guide needs Compose 2.27.1, and names across hosts without Docker's socket")
	}
	all := harness.NewMembers(t, n)
	all.Join(t)
	for _, e := range all {
		e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
		e.Allow(" -I FORWARD ", 0, harness.HookMoves, "the engine inserts the rules of docker_gwbridge for the first container")
	}
	return all
}

type lockDownReader struct {
	*pageReader
	host1, host2 groupMember
	client       *steadyClient
	started      string // when the containers have started, after the guide's only restart
}

func newLockDownReader(t *testing.T, all harness.Members) *lockDownReader {
	t.Helper()
	all[0].Must(t, "import", "--change", "ENV PATH=/", "--change", "STOPSIGNAL KILL", programArchive(t, "caddy"), "caddy")
	runScript(t, all[1], storeImages)
	return &lockDownReader{
		pageReader: &pageReader{t: t, blocks: commandBlocks(t, lockDownGuide)},
		host1:      groupMember{composeProjectOn(t, all[0], "store"), t},
		host2:      groupMember{composeProjectOn(t, all[1], "store"), t},
	}
}

func (r *lockDownReader) hosts() []groupMember { return []groupMember{r.host1, r.host2} }

func (r *lockDownReader) followsGuide() {
	project := r.next("name: store")
	for _, host := range r.hosts() {
		host.write(r.t, "compose.yaml", project)
	}
	r.host2.types(r.next("PROFILES=host2"))
	r.host1.types(r.next("PROFILES=host1"))
	r.client = startSteadyClient(r.t, r.host1.e.LAN.Client, "http://"+lanAddressOf(r.host1.e)+":8091")
	r.t.Cleanup(r.client.stop)

	r.preparesProject()
	r.started = r.startTimes()
	if out := r.host2.types(r.probe()); strings.Contains(out, "blocked") {
		r.t.Fatalf("the website does not reach the cache before the policy: %s", out)
	}
	r.records()
	r.getsAndTriesPolicy()
	r.wantText(r.host1.types(r.next("policy set")), "policy updated")
	r.awaitsOutput(r.host2, r.probe(), "blocked")

	out := r.host2.types(r.next("--refused"))
	for _, want := range []string{"blocked", "store-web-1", "store-cache-1", "tcp 6379"} {
		r.wantText(out, want)
	}
	r.wantText(r.host1.types(r.next(">>store_default.policy")), "+ allow store_web -> store_cache tcp 6379")
	r.wantNoBlockLeft()
	r.awaitsCache(true)
}

const applyStorePolicy = "sudo weft policy set store_default store_default.policy"

// awaitsCache waits until the website reaches the cache, or no longer does.
func (r *lockDownReader) awaitsCache(reached bool) {
	r.t.Helper()
	want := map[bool]string{true: "PONG", false: "blocked"}[reached]
	r.awaitsOutput(r.host2, "echo PONG | docker compose exec -T web nc -w 2 cache 6379 || echo blocked", want)
	r.client.awaitAnswers()
}

func (r *lockDownReader) startTimes() (times string) {
	for _, host := range r.hosts() {
		times += host.types("docker inspect -f '{{.Name}} {{.State.StartedAt}}' $(docker compose ps -q)")
	}
	return times
}

// changesRules mistypes a rule, takes one back, and closes a port in an emergency.
func (r *lockDownReader) changesRules() {
	out, err := r.host1.tries("sed -i 's/web -> store_cache tcp/web -> store_cache tpc/' store_default.policy; " + applyStorePolicy)
	if err == nil || !strings.Contains(out, "tpc") {
		r.t.Errorf("a mistyped rule: %v\n%s", err, out)
	}
	r.awaitsCache(true)
	r.wantText(r.host1.types("sed -i /tpc/d store_default.policy; "+applyStorePolicy), "- allow store_web -> store_cache tcp 6379")
	r.awaitsCache(false)

	const workerReachesCache = "echo PONG | docker compose exec -T worker nc -w 2 cache 6379 || echo blocked"
	r.host2.types("{ sudo weft policy show store_default; echo 'deny * -> store_cache'; } | sudo weft policy set store_default -")
	r.awaitsOutput(r.host2, workerReachesCache, "blocked")
	r.awaitsOutput(r.host1, "sudo weft policy show store_default", "deny * -> store_cache")
	r.wantText(r.host1.types(applyStorePolicy), "- deny * -> store_cache")
	r.awaitsOutput(r.host2, workerReachesCache, "PONG")
	r.client.awaitAnswers()
	if now := r.startTimes(); now != r.started {
		r.t.Errorf("containers have restarted:\n%s\nbefore:\n%s", now, r.started)
	}
}

// restartsEverything takes the project down on all hosts, brings it up, and reboots the hosts.
func (r *lockDownReader) restartsEverything() {
	r.client.toleratesFailures(func() {
		for _, command := range []string{"docker compose down", "docker compose up -d"} {
			r.host2.types(command)
			r.host1.types(command)
		}
	})
	r.awaitsCache(false)
	wantNoWarningOfDoctor(r.t, r.host1.e, r.host2.e)
	r.client.toleratesFailures(func() {
		for _, host := range r.hosts() {
			host.e.CutPower(r.t, func() { host.e.Net(r.t, "ip", "route", "replace", "default", "via", harness.Client4) })
			host.e.WaitPlugin(r.t)
		}
	})
	r.awaitsCache(false)
}

// addsHost runs a second website on a host that has never had the policy.
func (r *lockDownReader) addsHost(e *harness.Engine) {
	runScript(r.t, e, storeImages)
	host3 := groupMember{composeProjectOn(r.t, e, "store"), r.t}
	host3.write(r.t, "compose.yaml", r.read(r.host1, "compose.yaml"))
	host3.types("printf 'COMPOSE_PROFILES=host2\\nRANGE=10.61.3.0/24\\n' >.env; docker compose up -d web")
	r.wantText(host3.types("sudo weft policy show store_default"), "allow store_worker -> store_cache tcp 6379")
	probe := "echo PONG | docker compose exec -T web nc -w 2 " + r.host2.e.Address(r.t, "store-cache-1", "store_default") + " 6379 || echo blocked"
	r.wantText(host3.types(probe), "blocked")
	r.host1.types("echo 'allow store_web -> store_cache tcp 6379' >>store_default.policy; " + applyStorePolicy)
	r.awaitsOutput(host3, probe, "PONG")
	r.client.awaitAnswers()
}

func (r *lockDownReader) preparesProject() {
	const byServices = `echo 'policy=closed; allow lan,internet -> *; allow worker -> cache tcp 6379' | sudo weft policy set store_default -`
	out, err := r.host2.tries(byServices)
	if err == nil {
		r.t.Fatalf("a policy that names services was set: %s", out)
	}
	r.wantText(out, "weft policy init")

	initialize := strings.TrimSpace(r.next("policy init")) + " --yes" // --yes stands for the answer at a terminal.
	for _, host := range r.hosts() {
		out := host.types(initialize)
		for _, want := range []string{"group: store_web", "policy_name: ", "egress: driver", "store_default.policy"} {
			r.wantText(out, want)
		}
	}
	r.wantText(r.host1.types(initialize), "already")
	r.recreatesContainers()
}

func (r *lockDownReader) read(host groupMember, name string) string {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(host.dir, name))
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

// recreatesContainers types the page's next block on one host after the other. The app must work in between.
func (r *lockDownReader) recreatesContainers() {
	recreate := r.next("--force-recreate")
	for _, host := range r.hosts() {
		r.client.toleratesFailures(func() { host.types(recreate) })
		r.client.awaitAnswers()
	}
	r.awaitsOutput(r.host2, "docker compose logs worker", "PONG")
}

// awaitsOutput repeats a command until it prints a text.
func (r *lockDownReader) awaitsOutput(host groupMember, command, want string) {
	r.t.Helper()
	waittest.For(r.t, command+" prints "+want, func() error {
		if out, _ := host.tries(command); !strings.Contains(out, want) {
			return errors.New(out)
		}
		return nil
	})
}

func (r *lockDownReader) records() {
	record := r.next("--record")
	for _, host := range r.hosts() {
		host.types(record)
	}
	r.client.awaitAnswers()
	r.awaitsOutput(r.host2, "sudo weft connections store_default", "tcp 6379")
	r.host2.types(r.next("--json"))
	r.host1.write(r.t, "host2.json", r.read(r.host2, "host2.json"))
}

// output returns the guide's block of output that has a text.
func (r *lockDownReader) output(with string) string {
	r.t.Helper()
	return strings.TrimPrefix(harness.CodeBlock(r.t, lockDownGuide, with), "text\n") + "\n"
}

func (r *lockDownReader) getsAndTriesPolicy() {
	r.wantText(r.host1.types("sudo weft policy suggest store_default"), "warning: the connections on host2 are missing")
	out := r.host1.types(r.next("policy suggest"))
	if want := r.output("policy=closed"); !strings.HasSuffix(out, "\n"+want) || strings.Contains(out, "warning") {
		r.t.Errorf("want no warning, and the policy\n%s", want)
	}
	r.wantText(r.host1.types(r.next("policy try")), r.output("would cut"))
	out, _ = r.host1.tries("sudo weft policy suggest store_default --compose")
	r.wantText(out, "weft policy set store_default FILE")

	out, err := r.host1.tries("grep -v 6379 store_default.policy | sudo weft policy try store_default - host2.json")
	if err == nil {
		r.t.Error("trying a policy that cuts the worker off succeeds")
	}
	r.wantText(stableWords(out), "store-worker-1 on host2 store-cache-1 on host2 tcp 6379 works")
	out = r.host1.types("grep -v store_web store_default.policy | sudo weft policy set store_default - --dry-run")
	r.wantText(out, "store-proxy-1 -> store-web-1 on host2 tcp 80, last seen")
	r.client.awaitAnswers()
}

// queueProject has a list of networks, and two services that share it.
const queueProject = `services:
  worker:
    image: redis:alpine
    restart: unless-stopped
    command: redis-cli -h cache
    depends_on: [cache]
    networks: &networks [back]
  cache:
    image: redis:alpine
    networks: *networks
networks:
  back:
`

// locksDownMigratedProject begins with a policy that has the names of services, as people first write it.
func (r *lockDownReader) locksDownMigratedProject() {
	const setByServices = `echo 'policy=closed; allow worker -> cache tcp 6379' | sudo weft policy set queue_back -`
	host := groupMember{composeProjectOn(r.t, r.host2.e, "queue"), r.t}
	host.write(r.t, "compose.yaml", queueProject)
	host.types("docker compose up -d")
	out, _ := host.tries("sudo weft policy groups --yes")
	r.wantText(out, "weft migrate --in-place")
	host.types("sudo weft migrate --in-place --yes")
	host.types("sudo weft connections queue_back --record 1h")
	r.awaitsOutput(host, "sudo weft policy suggest queue_back", "allow * -> * tcp 6379")
	out, err := host.tries(setByServices)
	if err == nil {
		r.t.Fatalf("a policy that names services was set: %s", out)
	}
	r.wantText(out, "weft policy init")

	migrated := r.read(host, "compose.yaml")
	host.types("sudo weft policy groups --dry-run")
	if r.read(host, "compose.yaml") != migrated {
		r.t.Error("a dry run has edited the file")
	}
	r.wantText(host.types("sudo weft policy groups --yes"), "outside of volumes: docker compose up -d --force-recreate")
	host.types("docker compose up -d --force-recreate")
	r.wantText(host.types("sudo weft policy suggest queue_back"), "egress_policy=none\nallow worker -> cache tcp 6379\n")
	host.types(setByServices)
	r.wantText(host.types("echo PONG | docker compose exec -T worker nc -w 10 cache 6379"), "PONG")

	host.types("echo policy=open | sudo weft policy set queue_back -")
	host.types("sudo weft migrate --undo --yes")
	r.wantText(host.types("docker compose config"), "group: worker")
	host.types("docker compose down")
}

// locksDownExternalNetwork gives the guide's services a network as in the guide to two hosts.
func (r *lockDownReader) locksDownExternalNetwork() {
	services, _, _ := strings.Cut(r.next("name: store"), "\nnetworks:")
	for _, host := range r.hosts() {
		host.types("sudo weft network create blue --overlay -o dns=true --subnet 10.61.0.0/16")
		host.write(r.t, "compose.yaml", services+"\nnetworks:\n  default: {name: blue, external: true}\n")
	}
	r.host2.types(r.next("PROFILES=host2"))
	r.host1.types(r.next("PROFILES=host1"))
	r.client = startSteadyClient(r.t, r.host1.e.LAN.Client, "http://"+lanAddressOf(r.host1.e)+":8091")
	defer r.client.stop()
	for _, host := range r.hosts() {
		r.client.toleratesFailures(func() {
			host.types("sudo weft network update blue -o egress=driver --yes")
			host.types("sudo weft policy init --yes; docker compose up -d --force-recreate")
		})
		host.types("sudo weft connections blue --record 1h")
	}
	r.client.awaitAnswers()
	r.awaitsOutput(r.host2, "sudo weft connections blue", "tcp 6379")
	r.host1.write(r.t, "host2.json", r.host2.types("sudo weft connections blue --json"))
	r.wantText(r.host1.types("sudo weft policy suggest blue host2.json | tee store_default.policy"), r.output("policy=closed"))
	r.host1.types("sudo weft policy set blue store_default.policy")
	r.awaitsOutput(r.host2, r.probe(), "blocked")
	r.client.awaitAnswers()
}

// probe returns the guide's command that prints "blocked" if the website does not reach the cache.
func (r *lockDownReader) probe() string {
	command, _, _ := strings.Cut(strings.TrimSpace(harness.CodeBlock(r.t, lockDownGuide, "echo blocked")), "\n")
	return command
}

// steadyClient requests a page again and again, and fails the test if a request fails.
type steadyClient struct {
	t    *testing.T
	stop func()
	// period is odd while failures are tolerated. A request counts if it begins and ends in one even period.
	period, answers atomic.Int64
	request         func() error
}

// startSteadyClient begins as soon as the page answers.
func startSteadyClient(t *testing.T, m *harness.Machine, url string) *steadyClient {
	t.Helper()
	c := &steadyClient{t: t}
	c.request = func() error {
		page, err := harness.Output(m.InNet("curl", "-fsS", "--noproxy", "*", "--max-time", "10", url))
		if err == nil && !strings.Contains(page, welcomePage) {
			return fmt.Errorf("%s: got %q", url, page)
		}
		return err
	}
	waittest.For(t, "the website answers", c.request)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.run(ctx) })
	c.stop = func() {
		cancel()
		running.Wait()
	}
	return c
}

func (c *steadyClient) run(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		period := c.period.Load()
		err := c.request()
		switch {
		case period%2 == 1 || period != c.period.Load():
		case err != nil:
			c.t.Errorf("a request has failed while no container was recreated: %v", err)
		default:
			c.answers.Add(1)
		}
	}
}

// toleratesFailures lets requests fail during a step, and until the page answers again.
func (c *steadyClient) toleratesFailures(step func()) {
	c.period.Add(1)
	step()
	waittest.For(c.t, "the website answers again", c.request)
	c.period.Add(1)
}

// awaitAnswers waits until some further requests have succeeded.
func (c *steadyClient) awaitAnswers() {
	want := c.answers.Load() + 5
	waittest.Until(c.t, "the website goes on answering", func() bool { return c.answers.Load() >= want })
}
