//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

func needContainerNames(t *testing.T) {
	t.Helper()
	if harness.Suite.Version.Major < 29 {
		t.Skip("engines before 29 do not send the names of containers")
	}
}

// recreateWithoutOptions takes the steps of Portainer's Edit.
func recreateWithoutOptions(t *testing.T, e *harness.Engine, name, network string, args ...string) {
	t.Helper()
	e.Must(t, "kill", name)
	e.Must(t, "rename", name, name+"-old")
	e.Run(t, name, append([]string{"--network", network, "--restart", "always"}, args...)...)
	e.Must(t, "rm", name+"-old")
}

// replacePluginFiles restarts the plugin with the files of a bundle.
func replacePluginFiles(t *testing.T, e *harness.Engine, bundle string) {
	t.Helper()
	e.Must(t, "plugin", "disable", "-f", e.Plugin)
	e.Net(t, "cp", "-a", "--remove-destination", filepath.Join(bundle, "rootfs"), filepath.Dir(e.State(t)))
	e.Must(t, "plugin", "enable", e.Plugin)
	e.WaitPlugin(t)
}

func namedMember(t *testing.T, e *harness.Engine, name, network string) member {
	t.Helper()
	return member{harness.Container{Engine: e, Name: name, Addrs: e.Addresses(t, name, network)}, name}
}

func wantGroupMissing(t *testing.T, e *harness.Engine, want bool) {
	t.Helper()
	out, err := e.AsUser(harness.Suite.Weft, "doctor")
	if strings.Contains(out, "only the deny rules of cam apply") != want {
		t.Errorf("doctor should report the missing group: %t; got %v\n%s", want, err, out)
	}
}

// The container first runs under an earlier release. Its successor sends from its first moment.
//
//tier:essential deny rules hold through the upgrade from the last release
func TestContainerWithoutGroupOptionStaysDenied(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	releasetest.ForEach(t, loseGroupOptionAfterUpgrade, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable)
}

func loseGroupOptionAfterUpgrade(t *testing.T, commit string) {
	t.Helper()
	earlier := releasetest.Bundle(t, commit)
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	replacePluginFiles(t, e, earlier)
	e.WeftNetwork(t, "net1", "--subnet", net1, "-o", "deny=cam -> any")
	const addr = "10.201.0.200"
	e.Run(t, "vault", "--network", "net1", "--ip", addr, "--restart", "always")
	e.Run(t, "cam", "--network", "name=net1,driver-opt=group=cam")
	replacePluginFiles(t, e, harness.Suite.Bundle)

	recreateWithoutOptions(t, e, "cam", "net1", "-i", harness.Image, "/probe", "knock", addr)
	vault := harness.Container{Engine: e, Name: "vault"}
	check := func(when string) {
		wantGroupMissing(t, e, true)
		untouched(t, vault, when)
	}
	check("after the edit")
	e.KillPlugin(t)
	e.WaitPlugin(t)
	check("after a restart of the plugin")
	e.CutPower(t)
	check("after a power cut")

	e.Must(t, "rm", "-f", "cam")
	e.Run(t, "cam", "--network", "name=net1,driver-opt=group=none")
	e.Dials(t, "cam", addr, "vault")
	wantGroupMissing(t, e, false)
}

// Under these rules, the former group costs cam port 8080, and opens no UDP.
const (
	camAllow = "* -> * tcp 80 udp; cam -> * tcp 8080"
	camDeny  = "cam -> any udp 53; any -> cam udp 5353"
)

var (
	withCamGroup  = matrix{"cam>nas": "Ttu", "nas>cam": "TU"}
	withFormerCam = matrix{"cam>nas": "Tu", "nas>cam": "TU"}
)

const camProject = `# Needs Compose 2.27.1.
services:
  cam:
    image: %[1]s
    container_name: cam
    command: /probe serve tcp:80 tcp:8080 udp:53 udp:5353
    networks: {default: {driver_opts: {group: cam}}}
  nas:
    image: %[1]s
    container_name: nas
    command: /probe serve tcp:80 tcp:8080 udp:53 udp:5353
networks:
  default:
    driver: %[2]s
    driver_opts: {policy: closed, allow: %[3]q, deny: %[4]q}
    ipam: {driver: %[2]q}
`

func TestDenyRulesHoldWhenComposeRecreatesNetwork(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	file := filepath.Join(e.Dir, "compose.yaml")
	up := func(deny string, flags ...string) []member {
		text := fmt.Sprintf(camProject, harness.Image, harness.Driver, camAllow, deny)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := e.Compose(file, "home", append([]string{"up", "-d"}, flags...)...); err != nil {
			t.Fatal(err)
		}
		return []member{namedMember(t, e, "cam", "home_default"), namedMember(t, e, "nas", "home_default")}
	}
	up(camDeny)
	const edited = camDeny + "; tv -> internet"
	checkCells(t, "after up", up(edited), withFormerCam)
	wantGroupMissing(t, e, true)
	checkCells(t, "after up --force-recreate", up(edited, "--force-recreate"), withCamGroup)
	wantGroupMissing(t, e, false)
}

// The second host begins with the last release, and is upgraded while the container has a former group.
func TestFormerGroupsHoldAcrossHosts(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	harness.OnlyNightly(t, "two engines; in make test-all, see TestContainerWithoutGroupOptionStaysDenied")
	all := harness.NewMembers(t, 2)
	all.Join(t)
	replacePluginFiles(t, all[1], releasetest.Bundle(t, releasetest.Last))
	all.Network(t, "blue", "-o", "policy=closed", "-o", "allow="+camAllow, "-o", "deny="+camDeny)
	all[0].Run(t, "cam", "--network", "name=blue,driver-opt=group=cam")
	server := []string{harness.Image, "/probe", "serve", "tcp:80", "tcp:8080", "udp:53", "udp:5353"}
	all[1].Run(t, "nas", append([]string{"--network", "blue"}, server...)...)
	recreateWithoutOptions(t, all[0], "cam", "blue", server...)
	all.AwaitEntries(t, "blue")
	list := []member{namedMember(t, all[0], "cam", "blue"), namedMember(t, all[1], "nas", "blue")}
	gets(t, list[0].Container, "tcp/"+list[1].Addrs[0]+":80")

	replacePluginFiles(t, all[1], harness.Suite.Bundle)
	checkCells(t, "after the upgrade", list, withFormerCam)
}
