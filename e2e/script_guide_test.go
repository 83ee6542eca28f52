//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const scriptGuide = "../docs/guides/script.md"

// TestScriptGuideCommandsWork runs the guide's script on three hosts at once: on empty hosts, under running containers,
// and with a mistake.
func TestScriptGuideCommandsWork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to a script")
	if harness.Suite.Version.Major < 29 {
		t.Skip("the guide is written for Docker 29")
	}
	all, _ := newReaderHosts(t, 3)
	r := &pageReader{t: t, one: all[0], blocks: commandBlocks(t, scriptGuide)}
	desk := newScriptDesk(t, all)
	script := toTestLAN(r.next("#!/bin/sh"))
	desk.saves(script)
	desk.types(r.next(">password"))
	loop := r.next("ssh")
	r.wantNoBlockLeft()
	ready := strings.TrimPrefix(harness.CodeBlock(t, scriptGuide, "host1 is ready"), "text\n")
	runEverywhere := func() {
		out := desk.types(loop)
		logs := desk.types("tail -n +1 host?.log")
		if stableWords(out) != stableWords(ready) {
			t.Fatalf("got:\n%s\nwant:\n%s", out, ready)
		}
		if strings.Contains(logs, strings.TrimSpace(desk.types("cat password"))) {
			t.Error("a log has the password")
		}
	}

	runEverywhere()
	for i, group := range []string{"web", "db", "other"} {
		runScript(t, all[i], fmt.Sprintf("docker run -d --init --name %s --network name=backend,driver-opt=group=%[1]s "+
			"--dns 10.62.0.1 nginx httpd -f -p 5432", group))
	}
	runScript(t, all[0], "docker run -d --name printer --network office nginx")
	wantWorkingNetworks := func() {
		waittest.For(t, "web reaches db by name", func() error {
			_, err := all[0].Docker("exec", "web", "wget", "-qO-", "http://db:5432")
			return err
		})
		r.wantText(runScript(t, all[1], "weft policy show backend"), "tcp 5432")
		r.wantPageOnLAN(all[0].Address(t, "printer", "office"))
	}
	wantWorkingNetworks()

	identities := func() (ids string) {
		for _, e := range all {
			ids += fmt.Sprintln(e.PluginPID(t), e.NetworkID(t, "office"), e.NetworkID(t, "backend"), e.Must(t, "ps", "-q"))
		}
		return ids
	}
	before := identities()
	runEverywhere()
	if after := identities(); after != before {
		t.Errorf("the second run has changed plugins, networks or containers from:\n%sto:\n%s", before, after)
	}
	wantWorkingNetworks()
	wantNoWarningOfDoctor(t, all...)

	desk.createsOverlayAtSameMoment(script)

	desk.saves(strings.NewReplacer("tcp 5432", "tcp 5433", "seq 30", "seq 0").Replace(script))
	out := desk.types(loop)
	for _, e := range all {
		r.wantText(out, e.Name+" failed")
		r.wantText(desk.types("cat "+e.Name+".log"), "weft policy set")
	}
	all.End(t)
}

// scriptDesk is the reader's own computer: a directory with the bundle, and a stand-in for ssh.
type scriptDesk struct {
	t     *testing.T
	hosts harness.Members
	dir   string
}

func newScriptDesk(t *testing.T, all harness.Members) scriptDesk {
	t.Helper()
	d := scriptDesk{t, all, filepath.Join(all[0].Dir, "desk")}
	bundle := packBundle(t, all[0], harness.Suite.Bundle)
	runScript(t, all[0], fmt.Sprintf("mkdir %s; ln %s %[1]s", d.dir, bundle))
	return d
}

// saves writes setup.sh. The user's directory takes the place of /usr/local/bin, as in runScript.
func (d scriptDesk) saves(script string) {
	d.t.Helper()
	script = strings.ReplaceAll(script, "weft install", `weft install --bin-dir "$BIN_DIR"`)
	if err := os.WriteFile(filepath.Join(d.dir, "setup.sh"), []byte(script), 0o600); err != nil {
		d.t.Fatal(err)
	}
}

// types runs commands in the directory. Their ssh is a function that runs its command as the user of a test's host.
func (d scriptDesk) types(commands string) string {
	d.t.Helper()
	ssh := "ssh() { case $1 in\n"
	for _, e := range d.hosts {
		enter := fmt.Sprintf("nsenter -t %s -n -u -p -- %s apart sh -c", e.PID(), harness.Suite.Probe) // as in AsUser
		ssh += fmt.Sprintf("root@%s) env -C %s BIN_DIR=%[2]s PATH=%[2]s:\"$PATH\" DOCKER_HOST=unix://%s DOCKER_CONFIG=%s %s \"$2\" ;;\n",
			e.Name, e.Home(), e.Socket(), e.Dir, enter)
	}
	c := exec.Command("bash", "-ec", ssh+"*) return 255 ;; esac; }\n"+commands)
	c.Dir, c.Env = d.dir, harness.HostEnv()
	out, err := harness.Output(c)
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	d.t.Logf("$ %s\n%s", commands, out)
	return out
}

// createsOverlayAtSameMoment runs the script's command for the overlay without the installation, which sets the hosts
// apart by seconds. Repeating the command fails if a host has created the network separately.
func (d scriptDesk) createsOverlayAtSameMoment(script string) {
	d.t.Helper()
	beginning, _, _ := strings.Cut(script, "rm -rf")
	_, rest, _ := strings.Cut(script, "--lan\n")
	create, _, _ := strings.Cut(rest, "\n\n")
	create = strings.NewReplacer("backend", "contested", "10.62.", "10.63.").Replace(create)
	d.saves(beginning + create)
	d.types(`for host in host1 host2 host3; do ssh root@$host "sh $PWD/setup.sh" 2>&1 & done; wait`)
	addresses := map[string]bool{}
	for _, e := range d.hosts {
		e.Run(d.t, "contestant", "--network", "contested")
		addresses[e.Address(d.t, "contestant", "contested")] = true
		runScript(d.t, e, strings.TrimPrefix(create, "retry "))
	}
	if len(addresses) != len(d.hosts) {
		d.t.Errorf("the hosts' containers share addresses: %v", addresses)
	}
}
