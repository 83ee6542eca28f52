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

// TestLockDownGuideCommandsWork follows the guide as a member of the group docker, with the engine's own Compose. A
// device on the LAN requests the website all the time.
func TestLockDownGuideCommandsWork(t *testing.T) {
	t.Parallel()
	all := newLockDownHosts(t)
	newLockDownReader(t, all).followsGuide()
	all.End(t)
}

// TestLockDownGuideWorksOnOtherNetworks takes the steps that the guide gives for a project on one host, and for an
// external network.
func TestLockDownGuideWorksOnOtherNetworks(t *testing.T) {
	t.Parallel()
	all := newLockDownHosts(t)
	r := newLockDownReader(t, all)
	r.locksDownMigratedProject()
	r.locksDownExternalNetwork()
	all.End(t)
}

func newLockDownHosts(t *testing.T) harness.Members {
	t.Helper()
	harness.OnlyNightly(t, "the guide to a closed policy")
	if harness.Suite.Version.Major < 29 {
		t.Skip("the guide needs Compose 2.27.1, and names across hosts without Docker's socket")
	}
	all := harness.NewMembers(t, 2)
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
	defer r.client.stop()

	r.preparesProject()
	if out := r.host2.types(r.probe()); strings.Contains(out, "blocked") {
		r.t.Fatalf("the website does not reach the cache before the policy: %s", out)
	}
	r.records()
	r.getsAndTriesPolicy()
	r.closesNetwork()

	out := r.host2.types(r.next("--refused"))
	for _, want := range []string{"blocked", "store-web-1", "store-cache-1", "tcp 6379"} {
		r.wantText(out, want)
	}
	r.wantNoBlockLeft()
	r.client.awaitAnswers()
	wantNoWarningOfDoctor(r.t, r.host1.e, r.host2.e)
}

func (r *lockDownReader) preparesProject() {
	const byServices = `echo 'policy=closed; allow lan,internet -> *; allow worker -> cache tcp 6379' | sudo weft policy set store_default -`
	out, err := r.host2.tries(byServices)
	if err == nil {
		r.t.Fatalf("a policy that names services was set: %s", out)
	}
	r.wantText(out, "weft policy groups")

	r.addsOptions(r.next("egress: driver"))
	groups := strings.TrimSpace(r.next("policy groups")) + " --yes" // --yes stands for the answer at a terminal.
	for _, host := range r.hosts() {
		r.wantText(host.types(groups), "group: store_web")
	}
	r.wantText(r.host1.types(groups), "has a group in the project's files already")
	r.recreatesContainers()
}

// addsOptions adds lines to the network's driver_opts on both hosts.
func (r *lockDownReader) addsOptions(lines string) {
	const option = "      dns: \"true\"\n"
	for _, host := range r.hosts() {
		host.write(r.t, "compose.yaml", strings.Replace(r.read(host, "compose.yaml"), option, option+lines, 1))
	}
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

	out, err := r.host1.tries("grep -v 6379 store.policy | sudo weft policy try store_default - host2.json")
	if err == nil {
		r.t.Error("trying a policy that cuts the worker off succeeds")
	}
	r.wantText(stableWords(out), "store-worker-1 on host2 store-cache-1 on host2 tcp 6379 works")
	out = r.host1.types("grep -v store_web store.policy | sudo weft policy set store_default - --dry-run")
	r.wantText(out, "store-proxy-1 -> store-web-1 on host2 tcp 80, last seen")
	r.client.awaitAnswers()
}

func (r *lockDownReader) closesNetwork() {
	out := r.host1.types(r.next("--compose"))
	options := r.next("policy: closed")
	if !strings.HasSuffix(out, "    driver_opts:\n"+options) {
		r.t.Errorf("want the options\n%s", options)
	}
	r.addsOptions(options)
	r.recreatesContainers()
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
	r.wantText(out, "weft policy groups")

	migrated := r.read(host, "compose.yaml")
	host.types("sudo weft policy groups --dry-run")
	if r.read(host, "compose.yaml") != migrated {
		r.t.Error("a dry run has edited the file")
	}
	r.wantText(host.types("sudo weft policy groups --yes"), "recreated: docker compose up -d --force-recreate")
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
			host.types("sudo weft policy groups --yes; docker compose up -d --force-recreate")
		})
		host.types("sudo weft connections blue --record 1h")
	}
	r.client.awaitAnswers()
	r.awaitsOutput(r.host2, "sudo weft connections blue", "tcp 6379")
	r.host1.write(r.t, "host2.json", r.host2.types("sudo weft connections blue --json"))
	r.wantText(r.host1.types("sudo weft policy suggest blue host2.json | tee store.policy"), r.output("policy=closed"))
	r.host1.types("sudo weft policy set blue store.policy")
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
