//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

const cloud4 = "198.51.100.50"

// openStack is a machine with Debian's Neutron and weft-ipam.
type openStack struct {
	*machine
	tree  string // the Debian tree from hack/neutron.sh
	token string // the token of Keystone's administrator
}

// neutronRecord has the fields of Neutron's records that the test reads.
type neutronRecord struct {
	ID, Name, Status string
	MAC              string `json:"mac_address"`
	Host             string `json:"binding:host_id"`
	FixedIPs         []struct {
		Address string `json:"ip_address"`
	} `json:"fixed_ips"`
}

// newOpenStack starts Neutron. With the variant "site" and an address for OVN, it also starts Keystone and OVN.
func newOpenStack(t *testing.T, l *lan, variant, ovn string) *openStack {
	t.Helper()
	tree, err := output(exec.Command("../hack/neutron.sh", variant))
	script, err2 := filepath.Abs("../contrib/weft-ipam/neutron/testdata/cloud.sh")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	o := &openStack{machine: l.station(t, "cloud", cloud4+"/24"), tree: strings.TrimSpace(tree)}
	o.daemon(t, "neutron", nil, script, o.tree, o.dir, ovn)
	return o
}

// daemon starts a program that ends with the machine, and shows its log if the test fails.
func (o *openStack) daemon(t *testing.T, name string, env []string, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(o.dir, name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }() // The program has its own copy of the descriptor.
	c := o.inside(args...)
	c.Env, c.Stdout, c.Stderr = append([]string{"PATH=" + os.Getenv("PATH")}, env...), log, log
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("end of the log of %s:\n%s", name, text[max(0, len(text)-5000):])
		}
		if err := o.off(); err != nil {
			t.Error(err)
		}
		_ = c.Wait() // Wait's error only says that the process was killed.
	})
}

func (o *openStack) curl(args ...string) (string, error) {
	out, err := output(o.inNet(append([]string{"curl", "-sS", "--fail-with-body", "--noproxy", "*", "-m", "60",
		"-H", "Content-Type: application/json", "-H", "X-Auth-Token: " + o.token}, args...)...))
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return out, err
}

// send creates or changes a Neutron resource, and returns its ID.
func (o *openStack) send(t *testing.T, method, path, format string, a ...any) (id string) {
	t.Helper()
	out, err := o.curl("-X", method, "-d", fmt.Sprintf(format, a...), "http://127.0.0.1:9696/v2.0/"+path)
	var body map[string]neutronRecord
	if err := cmp.Or(err, json.Unmarshal([]byte(out), &body)); err != nil {
		t.Fatal(err)
	}
	for _, r := range body {
		id = r.ID
	}
	return id
}

func (o *openStack) list(t *testing.T, kind, filter string) []neutronRecord {
	t.Helper()
	out, err := o.curl("http://127.0.0.1:9696/v2.0/" + kind + "?" + filter)
	var body map[string][]neutronRecord
	if err := cmp.Or(err, json.Unmarshal([]byte(out), &body)); err != nil {
		t.Fatal(err)
	}
	return body[kind]
}

// serveAddresses starts weft-ipam, gives the host its token and certificate, and returns its URL.
func (o *openStack) serveAddresses(t *testing.T, e *engine, env []string, flags ...string) string {
	t.Helper()
	servers := filepath.Join(e.state(t), "servers")
	cert, key, token := filepath.Join(servers, cloud4+".crt"), filepath.Join(o.dir, "key"), filepath.Join(servers, cloud4+".token")
	if err := errors.Join(os.MkdirAll(servers, 0o700), os.WriteFile(token, []byte("the-token-of-this-site\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	bin, err := ipamProgram()
	if err != nil {
		t.Fatal(err)
	}
	o.net(t, "openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=cloud",
		"-addext", "subjectAltName=IP:"+cloud4, "-keyout", key, "-out", cert)
	command := []string{filepath.Join(bin, "weft-ipam"), "neutron", "--cert", cert, "--key", key, "--token-file", token}
	o.daemon(t, "weft-ipam", env, append(command, flags...)...)
	waittest.For(t, "weft-ipam", func() error {
		_, err := output(e.inNet("curl", "-sS", "--noproxy", "*", "--cacert", cert, "https://"+cloud4+":8443/"))
		return err
	})
	return "https://" + cloud4 + ":8443/weft"
}
