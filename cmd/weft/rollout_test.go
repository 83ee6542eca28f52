package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A swarm node must not be able to redirect the settings, which contain passwords, by means of its host name.
//
// The test is not parallel: a child of another test could inherit the open script, which then fails with "text file
// busy".
func TestRolloutScriptRejectsUnsafeHostNames(t *testing.T) {
	dir := t.TempDir()
	docker := `#!/bin/sh
[ "$1 $2" != "node ls" ] || { printf 'host1\n%s\n' "$NODE"; exit; }
echo "$*" >>"$LOG"
exit 1
`
	if err := os.WriteFile(filepath.Join(dir, "docker"), []byte(docker), 0o700); err != nil {
		t.Fatal(err)
	}
	// The script's PATH has only this directory, so that it cannot fall back to the machine's docker.
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Fatal(err)
	}
	for name, says := range map[string]string{
		"host-2.lan":               "host1: its engine does not answer",
		"tcp://198.51.100.66:2375": "not a host name",
		"-oProxyCommand=reboot":    "not a host name",
		"root@host2":               "not a host name",
	} {
		log := filepath.Join(t.TempDir(), "log")
		c := exec.Command(bash, "../../contrib/rollout.sh", "registry.lan/weft:1.0.0", "SECRET=hunter2")
		c.Env = []string{"PATH=" + dir, "LOG=" + log, "NODE=" + name}
		out, err := c.CombinedOutput()
		if err == nil || !strings.Contains(string(out), says) {
			t.Errorf("%q: %v, %s", name, err, out)
		}
		asked, _ := os.ReadFile(log)
		if want := says != "not a host name"; want != strings.HasPrefix(string(asked), "-H ssh://host1 ") || !want && len(asked) > 0 {
			t.Errorf("%q: it ran docker %s", name, asked)
		}
	}
}
