//go:build e2e

package harness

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

const Cloud4 = "198.51.100.50"

// OpenStack is a machine with Debian's Neutron and weft-ipam.
type OpenStack struct {
	*Machine
	Tree  string // the Debian tree from hack/neutron.sh
	Token string // the token of Keystone's administrator
}

// NeutronRecord has the fields of Neutron's records that the test reads.
type NeutronRecord struct {
	ID, Name, Status string
	MAC              string `json:"mac_address"`
	Host             string `json:"binding:host_id"`
	FixedIPs         []struct {
		Address string `json:"ip_address"`
	} `json:"fixed_ips"`
}

// NewOpenStack starts Neutron. With the variant "site" and an address for OVN, it also starts Keystone and OVN.
func NewOpenStack(t *testing.T, l *LAN, variant, ovn string) *OpenStack {
	t.Helper()
	tree, err := Output(exec.Command("../hack/neutron.sh", variant))
	script, err2 := filepath.Abs("../contrib/weft-ipam/neutron/testdata/cloud.sh")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	o := &OpenStack{Machine: l.Station(t, "cloud", Cloud4+"/24"), Tree: strings.TrimSpace(tree)}
	// A real Neutron has its own processors. Beside the other tests, it would miss the plugin's time limits.
	o.daemon(t, "neutron", nil, "nice", "-n", "-15", script, o.Tree, o.Dir, ovn)
	return o
}

// daemon starts a program that ends with the machine, and shows its log if the test fails.
func (o *OpenStack) daemon(t *testing.T, name string, env []string, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(o.Dir, name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }() // The program has its own copy of the descriptor.
	c := o.Inside(args...)
	c.Env, c.Stdout, c.Stderr = append([]string{"PATH=" + os.Getenv("PATH")}, env...), log, log
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("end of the log of %s:\n%s", name, text[max(0, len(text)-5000):])
		}
		if err := o.PowerOff(); err != nil {
			t.Error(err)
		}
		_ = c.Wait() // Wait's error only says that the process was killed.
	})
}

func (o *OpenStack) Curl(args ...string) (string, error) {
	out, err := Output(o.InNet(append([]string{"curl", "-sS", "--fail-with-body", "--noproxy", "*", "-m", "60",
		"-H", "Content-Type: application/json", "-H", "X-Auth-Token: " + o.Token}, args...)...))
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return out, err
}

// Send creates or changes a Neutron resource, and returns its ID.
func (o *OpenStack) Send(t *testing.T, method, path, format string, a ...any) (id string) {
	t.Helper()
	out, err := o.Curl("-X", method, "-d", fmt.Sprintf(format, a...), "http://127.0.0.1:9696/v2.0/"+path)
	var body map[string]NeutronRecord
	if err := cmp.Or(err, json.Unmarshal([]byte(out), &body)); err != nil {
		t.Fatal(err)
	}
	for _, r := range body {
		id = r.ID
	}
	return id
}

func (o *OpenStack) List(t *testing.T, kind, filter string) []NeutronRecord {
	t.Helper()
	out, err := o.Curl("http://127.0.0.1:9696/v2.0/" + kind + "?" + filter)
	var body map[string][]NeutronRecord
	if err := cmp.Or(err, json.Unmarshal([]byte(out), &body)); err != nil {
		t.Fatal(err)
	}
	return body[kind]
}

// ServeAddresses starts weft-ipam, gives the host its token and certificate, and returns its URL.
func (o *OpenStack) ServeAddresses(t *testing.T, e *Engine, env []string, flags ...string) string {
	t.Helper()
	servers := filepath.Join(e.State(t), "servers")
	cert, key, token := filepath.Join(servers, Cloud4+".crt"), filepath.Join(o.Dir, "key"), filepath.Join(servers, Cloud4+".token")
	if err := errors.Join(os.MkdirAll(servers, 0o700), os.WriteFile(token, []byte("the-token-of-this-site\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	bin, err := ipamProgram()
	if err != nil {
		t.Fatal(err)
	}
	o.Net(t, "openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=cloud",
		"-addext", "subjectAltName=IP:"+Cloud4, "-keyout", key, "-out", cert)
	command := []string{filepath.Join(bin, "weft-ipam"), "neutron", "--cert", cert, "--key", key, "--token-file", token}
	o.daemon(t, "weft-ipam", env, append(command, flags...)...)
	waittest.For(t, "weft-ipam", func() error {
		_, err := Output(e.InNet("curl", "-sS", "--noproxy", "*", "--cacert", cert, "https://"+Cloud4+":8443/"))
		return err
	})
	return "https://" + Cloud4 + ":8443/weft"
}
