package settings

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/engine"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func pluginWith(t *testing.T, env ...string) *engine.Managed {
	t.Helper()
	config, err := os.ReadFile("../../../../../plugin.json")
	must(t, err)
	plugin := &engine.Managed{Config: config, Dir: t.TempDir()}
	plugin.Settings.Env = env
	return plugin
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	dir, err := os.MkdirTemp("", "weft") //nolint:usetesting // t.TempDir is too long for the path of a socket
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	l, err := net.Listen("unix", filepath.Join(dir, "s"))
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func check(t *testing.T, has, args string) (Values, error) {
	t.Helper()
	given, err := Parse(strings.Fields(args))
	if err != nil {
		return nil, err
	}
	return Host{Root: t.TempDir()}.Check(pluginWith(t, strings.Fields(has)...), given)
}

func TestCheckReturnsWhatDiffers(t *testing.T) {
	for _, c := range []struct{ has, args, want string }{
		{"GRACE=1m", "GRACE=1m log-level=debug engine.source=", "LOG_LEVEL=debug"},
		{"LOG_FORMAT=json SCOPE=wrong", "LOG_FORMAT= SCOPE=", "LOG_FORMAT=plain SCOPE="},
		{"GRACE=wrong", "SECRET=a=b@c", "SECRET=a=b@c"},
		{"SECRET=a", "PEERS=b", "PEERS=b"},
		{"SECRET=PASSWORD", "PEERS=b SECRET=PASSWORD", "PEERS=b"},
		{"SCOPE=global", "PEERS=b", "PEERS=b"},
		{"PEERS=a", "PEERS=a,b GRACE=1m", "GRACE=1m PEERS=a,b"}, // This cluster runs without a password already.
	} {
		changes, err := check(t, c.has, c.args)
		if got := strings.Join(changes.Args(), " "); err != nil || got != c.want {
			t.Errorf("%s: %q, %v; want %q", c.args, got, err, c.want)
		}
	}
}

func TestCheckRefusesWithoutShowingSecrets(t *testing.T) {
	for _, c := range []struct{ has, args, want string }{
		{"", "SECERT=hunter2", "did you mean SECRET?"},
		{"", "ENCRYPTED=true", "use -o encrypted=VALUE (Compose: under the network, driver_opts); or did you mean ENCRYPT?"},
		{"", "PASSPHRASE=hunter2", "PASSPHRASE: the plugin has no such setting"},
		{"", "SECRET= hunter2", "setting 2 of 2: not KEY=VALUE"},
		{"", "SECRET= hunter2==", "no such setting"},
		{"", "SECRET=hunter2\xff", "UTF-8"},
		{"", "PEERS=a PEERS=b", "twice"},
		{"", "PEERS=hunter2@a", "weft cluster join"},
		{"", "PEERS=a,SECRET=hunter2", "argument of its own"},
		{"", "JOIN=hunter2", "not a token"},
		{"", "STORE=etcd://me:hunter2@a", "STORE_PASSWORD"},
		{"", "STORE=etcds://a STORE_KEY=-----BEGINhunter2", "write its path"},
		{"", "STORE=etcds://a STORE_CA=/var/lib/weft/ca", "propagated-mount/ca"},
		{"", "LOG_LEVEL=loud", "choose from"},
		{"", "engine.source=yes", "not an absolute path"},
		{"", "engine.source=/", "not a socket"},
		{"", "engine.source=/dev/null/none", "not found"},
		{"", "PEERS=a", "`weft set PEERS=a SECRET=-`"},
		{"PEERS=a SECRET=hunter2", "SECRET=", "PEERS needs SECRET"},
		{"PEERS=a", "SECRET=PASSWORD", "a password of your own"},
		{"PEERS=a", "STORE=etcd://a", "both set"},
		{"PEERS=hunter2@a", "GRACE=1m", "not a host"},
	} {
		_, err := check(t, c.has, c.args)
		if !errors.As(err, new(InputError)) || !strings.Contains(err.Error(), c.want) || strings.Contains(strings.ToLower(err.Error()), "hunter") {
			t.Errorf("%q: %v; want %q and no secret", c.args, err, c.want)
		}
	}
}

func TestCheckRefusesBlankPassword(t *testing.T) {
	_, err := Host{Root: t.TempDir()}.Check(pluginWith(t), Values{"PEERS": "a", "SECRET": " "})
	if !errors.As(err, new(InputError)) || !strings.Contains(err.Error(), "only white space") {
		t.Errorf("got %v, want a refusal of the blank password", err)
	}
}

func TestOnlyDockersOwnSocketMayBeInMemory(t *testing.T) {
	h := Host{Root: t.TempDir(), Docker: docker.NewClient(listen(t).Addr().String())}
	must(t, os.CopyFS(h.Root, fstest.MapFS{"proc/self/mountinfo": {Data: []byte("1 1 0:1 / / rw - tmpfs none rw\n")}}))
	_, err := h.Check(pluginWith(t), Values{EngineSource: h.Docker.Socket})
	must(t, err)
	_, err = h.Check(pluginWith(t), Values{EngineSource: listen(t).Addr().String()})
	if err == nil || !strings.Contains(err.Error(), "empty after a boot") {
		t.Errorf("another socket: %v", err)
	}
}

func TestShownHidesSecrets(t *testing.T) {
	values := Values{"JOIN": "", "SECRET": "x", "STORE": "etcd://me:x@a", "STORE_PASSWORD": "x@y"}
	if got := strings.Join(values.Shown(), " "); got != "JOIN= SECRET=*** STORE=***@a STORE_PASSWORD=***" {
		t.Error(got)
	}
}
