//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/terminaltest"
)

// site is the hosts that the cases of a remedySite share.
type site struct {
	hosts harness.Members
	dhcp  *harness.Dnsmasq // the LAN's DHCP server, if it has one
}

func oneHostSite(t *testing.T) site {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	return site{hosts: harness.Members{e}}
}

// siteUser is root at one host of a site, in a directory named shop.
type siteUser struct {
	site
	t *testing.T
	e *harness.Engine
}

// userPrograms writes the programs that a user has and the test's hosts lack. start runs a container of the probe,
// which serves port 80, and network creates a weft network.
const userPrograms = `mkdir -p bin shop
ln -sf "$0" bin/weft
program() { printf '#!/bin/sh\n%s\n' "$2" >"bin/$1"; chmod +x "bin/$1"; }
program sudo 'exec "$@"'
program start 'name=$1; shift; exec docker run -d --name "$name" --hostname "$name" "$@" ` + harness.Image + `'
program network 'exec docker network create -d ` + harness.Driver + ` --ipam-driver ` + harness.Driver + ` "$@"'`

func newSiteUser(t *testing.T, s site) *siteUser {
	t.Helper()
	for _, e := range s.hosts {
		if _, err := harness.Output(e.Inside("env", "-C", e.Dir, "sh", "-ec", userPrograms, harness.Suite.Weft)); err != nil {
			t.Fatal(err)
		}
	}
	return &siteUser{site: s, t: t, e: s.hosts[0]}
}

// at returns the user at another host of the site.
func (u *siteUser) at(host int) *siteUser {
	return &siteUser{site: u.site, t: u.t, e: u.hosts[host]}
}

// project returns the user's directory as a Compose project.
func (u *siteUser) project() composeProject {
	return composeProject{e: u.e, dir: filepath.Join(u.e.Dir, "shop"), path: filepath.Join(u.e.Dir, "bin")}
}

// tries runs a script, and returns its output.
func (u *siteUser) tries(script string) (string, error) {
	return u.project().try("sh", "-ec", script)
}

// runs runs a script that must succeed.
func (u *siteUser) runs(script string) string {
	u.t.Helper()
	out, err := u.tries(script)
	if err != nil {
		u.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// pastes types a command at a terminal, and agrees if it asks. The command must succeed.
func (u *siteUser) pastes(command string) {
	u.t.Helper()
	out, err := u.project().try("sh", "-c", `echo y | SHELL=/bin/sh script -qec "stty cols 10000; $0" /dev/null`, command)
	out = terminaltest.WithoutStatusLines(out)
	if err != nil {
		u.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	u.t.Logf("$ %s\n%s", command, out)
}

// asks decodes the JSON of a command whose exit code only tells whether it has found a problem.
func (u *siteUser) asks(command string, answer any) error {
	out, _ := u.tries(command + " --json")
	if err := json.NewDecoder(strings.NewReader(out)).Decode(answer); err != nil {
		return fmt.Errorf("%s: %w: %s", command, err, out)
	}
	return nil
}

// doctorFinding is a finding in the JSON of weft doctor.
type doctorFinding struct{ Code, Severity, Subject, Detail, Do string }

func (u *siteUser) findings() ([]doctorFinding, error) {
	var report struct{ Findings []doctorFinding }
	err := u.asks("weft doctor", &report)
	return report.Findings, err
}

// remedyOf returns the remedy of doctor's first finding with a code.
func (u *siteUser) remedyOf(code string) (string, error) {
	findings, err := u.findings()
	if err != nil {
		return "", err
	}
	for _, f := range findings {
		if f.Code == code {
			return f.Do, nil
		}
	}
	return "", fmt.Errorf("doctor has only %+v", findings)
}

// doctorIsContent returns an error if doctor reports the cured code, or a warning or error that is not allowed.
func (u *siteUser) doctorIsContent(cured string, allowed []string) error {
	findings, err := u.findings()
	for _, f := range findings {
		if f.Code == cured || f.Severity != "note" && !slices.Contains(allowed, f.Code) {
			err = errors.Join(err, fmt.Errorf("doctor reports %+v", f))
		}
	}
	return err
}

// explains returns the remedy of weft explain, or an error if its verdict has another code.
func (u *siteUser) explains(question, code string) (string, error) {
	var answer struct{ Code, Why, Do string }
	if err := u.asks("weft explain "+question, &answer); err != nil {
		return "", err
	}
	if answer.Code != code {
		return "", fmt.Errorf("weft explain %s: got %+v, want %s", question, answer, code)
	}
	return answer.Do, nil
}

// containers returns the state of each container of the site, by name. It leaves out a swarm's tasks, which are
// replaced instead of being started again.
func (u *siteUser) containers() map[string]string {
	u.t.Helper()
	states := map[string]string{}
	for _, e := range u.hosts {
		var list []struct {
			Names []string
			State string
		}
		if err := e.Get("/containers/json?all=1", &list); err != nil {
			u.t.Fatal(err)
		}
		for _, c := range list {
			if name := strings.TrimPrefix(c.Names[0], "/"); !remedy.IsTask(name) {
				states[name] = c.State
			}
		}
	}
	return states
}

// containersRun returns an error for each container that is down or has vanished, unless it may be stopped.
func (u *siteUser) containersRun(before map[string]string, stopped []string) (err error) {
	now := u.containers()
	all := maps.Clone(before)
	maps.Copy(all, now)
	for name := range all {
		if now[name] != "running" && !slices.Contains(stopped, name) {
			err = errors.Join(err, fmt.Errorf("the state of %s is %q", name, now[name]))
		}
	}
	return err
}

// emptiesHosts removes the containers, networks and files of a case, and checks that repair has nothing to do.
func (u *siteUser) emptiesHosts() {
	u.t.Helper()
	for i, e := range u.hosts {
		u.at(i).runs("docker ps -aq | xargs -r docker rm -f; docker network prune -f")
		if err := os.RemoveAll(u.at(i).project().dir); err != nil {
			u.t.Error(err)
		}
		e.CheckIdle(u.t)
		e.ForgetPolicies(u.t)
	}
}
