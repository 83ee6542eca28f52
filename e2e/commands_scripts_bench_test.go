//go:build e2e

package e2e

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// commandScript is a sequence of commands that can be repeated on a commandHost.
type commandScript struct {
	rounds int
	steps  []commandStep
}

// commandStep has up to three lines, which run in this order.
type commandStep struct {
	prepare string // is not timed
	weft    string
	docker  string // Docker's nearest command
}

// These are the lines whose costs have limits.
const (
	weftPS        = "weft ps"
	dockerPS      = "docker ps"
	weftDoctor    = "weft doctor"
	weftUpdate    = "weft network update shop -y -o mtu=1400"
	dockerRestart = "docker restart web db cache worker"
)

var (
	psScript     = commandScript{15, []commandStep{{weft: weftPS, docker: dockerPS}}}
	doctorScript = commandScript{3, []commandStep{{weft: weftDoctor}}}
	updateScript = commandScript{3, []commandStep{
		{weft: weftUpdate, docker: dockerRestart},
		{prepare: "weft network update shop -y -o mtu="},
	}}
)

// expireCaches lets the plugin's web server forget its last responses.
const expireCaches = "sleep 2"

// composeProjectFile is the file of a project with four containers on a network of Docker's.
const composeProjectFile = `services:
  front: {image: ` + harness.Image + `, ports: ["8090:80"]}
  back: {image: ` + harness.Image + `}
  queue: {image: ` + harness.Image + `}
  store: {image: ` + harness.Image + `}
`

// commandScripts has all that BenchmarkCommands runs.
var commandScripts = []commandScript{
	psScript,
	doctorScript,
	{3, []commandStep{ // commands that only read
		{weft: "weft version", docker: "docker --version"},
		{weft: "weft completion bash", docker: "docker completion bash"},
		{weft: "weft completion fish"},
		{weft: "weft completion powershell"},
		{weft: "weft completion zsh"},
		{weft: "weft status", docker: "docker network inspect $(docker network ls -q)"},
		{weft: "weft status --json"},
		{weft: "weft status networks", docker: "docker network ls"},
		{weft: "weft status peers"},
		{weft: "weft connections"},
		{weft: "weft policy show shop", docker: "docker network inspect shop"},
		{weft: "weft policy test web db tcp 80"},
		{weft: "weft policy suggest shop >shop.policy"},
		{weft: "weft policy try shop shop.policy"},
		{weft: "weft explain web db:80"},
		{weft: "weft ping app0 10.200.1.1"},
		{weft: "weft address history"},
		{weft: "weft logs", docker: "docker logs web"},
		{weft: "weft set", docker: "docker plugin inspect weft"},
		{weft: "weft dns"},
		{weft: "weft identity --json >identity.json"},
		{weft: "weft network restore"},
		{prepare: expireCaches, weft: "GET /metrics"},
		{prepare: expireCaches, weft: "GET /data"},
		{prepare: expireCaches, weft: "GET /connections"},
	}},
	{3, []commandStep{ // small changes
		{weft: "weft network create extra --subnet 10.201.0.0/24", docker: "docker network create theirs --subnet 10.201.1.0/24"},
		{prepare: "echo policy=closed >closed.policy", weft: "weft policy set extra closed.policy"},
		{prepare: "docker network rm extra theirs", weft: "weft policy forget extra"},
		{weft: "weft connections net1 --record 1h"},
		{prepare: "weft connections net1 --record 0", weft: "weft network antispoof net1 on"},
		{prepare: "weft network antispoof net1 off", weft: "weft publish app0 8081:80"},
		{weft: "weft unpublish app0 8081"},
		{weft: "weft address reserve later 10.200.0.200"},
		{weft: "weft address rename later sooner"},
		{weft: "weft address forget sooner"},
		{weft: "weft address release --stranded"},
		{weft: "weft address pin web --dry-run"},
		{weft: "weft network forget unclaimed"},
		{weft: "weft identity adopt identity.json -y"},
		{weft: "weft identity keep"},
	}},
	updateScript,
	{1, []commandStep{
		{weft: "weft test net1"},
		{weft: "weft test"},
		{weft: "weft support support.tar.gz"},
	}},
	{1, []commandStep{ // a routed network and a LAN
		{prepare: "docker network create routed -d weft:latest --ipam-driver weft:latest --subnet 10.202.0.0/24 -o mode=routed"},
		{prepare: "docker run -d --name server --network routed " + harness.Image, weft: "weft drain server --wait 0"},
		{prepare: "docker rm -f server; docker network rm routed"},
		{weft: "weft network create lan --lan"},
		{weft: "weft network follow-router lan on"},
		{weft: "weft address static 198.51.100.230"},
		{prepare: "docker network rm lan"},
	}},
	{1, []commandStep{ // a Compose project
		{prepare: "echo '" + composeProjectFile + "' >compose.yaml; docker compose up -d"},
		{weft: "weft migrate -y", docker: "docker compose up -d --force-recreate"},
		{weft: "weft policy groups --dry-run"},
		{weft: "weft policy init --dry-run"},
		{weft: "weft migrate --undo -y"},
		{prepare: "docker compose down"},
	}},
	{1, []commandStep{ // a cluster of one host
		{weft: "weft cluster token"},
		{weft: "weft network create blue --overlay --subnet 10.203.0.0/24 -o dns=false"},
		{weft: "weft expose blue 10.203.0.200"},
		{weft: "weft cluster ps"},
		{prepare: "echo a-new-password-for-the-cluster >password", weft: "weft secret add <password"},
		{weft: "weft secret use <password"},
		{weft: "weft secret prune"},
		{prepare: "echo a-spare-password-for-the-cluster >spare; weft secret add <spare", weft: "weft secret remove <spare"},
		{prepare: "docker network rm blue", weft: "weft cluster leave"},
		{weft: "weft cluster new-id"},
	}},
	{1, []commandStep{ // restarts of the plugin, after which Docker 29 no longer knows the running endpoints
		{weft: "weft set --restart", docker: "docker plugin disable -f weft; docker plugin enable weft"},
		{weft: "weft upgrade weft-plugin"},
		{weft: "weft install --bin-dir $PWD/bin"},
	}},
}

// untimedCommands has the reasons why BenchmarkCommands leaves some commands out.
var untimedCommands = map[string]string{
	"weft address takeover": "needs another host",
	"weft cluster forget":   "needs another host",
	"weft cluster join":     "needs another host",
	"weft serve":            "is the plugin, whose start weft set --restart includes",
	"weft uninstall":        "is refused while the plugin has networks",
}

// timedSteps returns the steps of all scripts that time something of weft's.
func timedSteps() (steps []commandStep) {
	for _, script := range commandScripts {
		steps = append(steps, script.steps...)
	}
	return slices.DeleteFunc(steps, func(step commandStep) bool { return step.weft == "" })
}

// The bundle has a man page for each command, such as weft-network-create.8.
func TestBenchmarkOfCommandsLeavesNoneOut(t *testing.T) {
	t.Parallel()
	harness.NeedPlugin(t)
	pages, err := filepath.Glob(filepath.Join(harness.Suite.Bundle, "share/man/man8/weft-*.8"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("the bundle has no man pages: %v", err)
	}
	lines := slices.Collect(maps.Keys(untimedCommands))
	for _, step := range timedSteps() {
		lines = append(lines, step.weft)
	}
	for _, page := range pages {
		command := strings.TrimSuffix(filepath.Base(page), ".8")
		runsCommand := func(line string) bool { return strings.HasPrefix(strings.ReplaceAll(line+" ", " ", "-"), command+"-") }
		if !slices.ContainsFunc(lines, runsCommand) {
			t.Errorf("%s: not timed; add it to commandScripts, or give a reason in untimedCommands", command)
		}
	}
}
