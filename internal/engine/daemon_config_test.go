package engine

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// fakeDockerd returns a process with a command line and further files. It has started after they were written.
func fakeDockerd(t *testing.T, line string, files map[string]string) process {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "7")
	usual := map[string]string{
		"cmdline": strings.ReplaceAll(line, " ", "\x00") + "\x00", "root/etc/hostname": "",
		"stat":    "7 (a) b) S" + strings.Repeat(" 0", 30),
		"../stat": fmt.Sprintf("cpu 1\nbtime %d\n", time.Now().Add(time.Hour).Unix()),
	}
	for _, set := range []map[string]string{usual, files} {
		for name, text := range set {
			path := filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return process(dir)
}

func TestConfigComesFromFlagsAndFile(t *testing.T) {
	const usual, text = "root/etc/docker/daemon.json", `{"iptables": false, "ip6tables": true, "debug": true}`
	type files = map[string]string
	on, off := Switch{On: true}, Switch{Off: true}
	one := Config{IPTables: off, IP6Tables: on}
	rootless := Config{IPTables: off, IP6Tables: on, Rootless: true}
	both := Config{IPTables: off, IP6Tables: on, IPForward: off, UserlandProxy: on}
	all := Config{
		NetworkOptions: map[string]map[string]string{"bridge": {"a": "1", "b": "x=y,z"}},
		IPTables:       off, IP6Tables: off, IPForward: off, UserlandProxy: off,
		ForwardNoDrop: true, AllowDirectRouting: true, AcceptMark: "1/3", DNS: []string{"192.0.2.1"},
	}
	for name, c := range map[string]struct {
		line  string
		files files
		want  Config
		err   string
	}{
		"defaults": {"/usr/bin/dockerd -H fd:// --containerd=/run/c.sock", nil, Config{}, ""},
		"flags": {"dockerd -Hunix:///home/s --debug --iptables=false --ip6tables=0 --ip-forward=false --userland-proxy=false " +
			"--data-root /d --ip-forward-no-drop --allow-direct-routing -l info --bridge-accept-fwmark 1/3 --dns 192.0.2.1 " +
			"--default-network-opt bridge=a=1 --default-network-opt=bridge=b=x=y,z", nil, all, ""},
		"file": {"dockerd", files{usual: `{"iptables":false,"ip6tables":false,"ip-forward":false,"userland-proxy":false,
			"ip-forward-no-drop":true,"allow-direct-routing":true,"bridge-accept-fwmark":"1/3","dns":["192.0.2.1"],
			"default-network-opts":{"bridge":{"a":"1","b":"x=y,z"}}}`}, all, ""},
		"both":          {"dockerd --ip-forward=false --userland-proxy", files{usual: text}, both, ""},
		"chosen file":   {"dockerd --config-file /d.json", files{usual: "{", "root/d.json": text}, one, ""},
		"relative file": {"dockerd --config-file=d.json", files{"cwd/d.json": text}, one, ""},
		"rootless":      {"dockerd", files{"environ": "HOME=/u\x00ROOTLESSKIT_STATE_DIR=/r\x00", "root/u/.config/docker/daemon.json": text}, rootless, ""},
		"empty":         {"dockerd", files{usual: "\n"}, Config{}, ""},
		"UTF-8 mark":    {"dockerd", files{usual: "\xef\xbb\xbf" + text}, one, ""},
		"UTF-16":        {"dockerd", files{usual: "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"}, one, ""},
		"edited":        {"dockerd", files{usual: text, "../stat": "cpu 1\nbtime 5\n"}, one, "changed since Docker started"},
		"malformed":     {"dockerd --iptables=false", files{usual: "{"}, Config{IPTables: off}, "/etc/docker/daemon.json: unexpected end"},
		"deleted":       {"dockerd --config-file /d.json", nil, Config{}, "/d.json: no such file"},
		"directory":     {"dockerd --config-file /etc", nil, Config{}, "not a regular file"},
		"huge":          {"dockerd", files{usual: strings.Repeat(" ", maxConfigSize+1)}, Config{}, "larger than 1 MB"},
	} {
		got, err := fakeDockerd(t, c.line, c.files).config()
		if (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
			t.Errorf("%s: error %v, want %q", name, err, c.err)
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s: -want +got:\n%s", name, diff)
		}
	}
}

// The test listens, as systemd does, and another process responds.
func TestRespondingProcessIsFoundWithSocketActivation(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := exec.Command("sh", "-c", "echo HTTP/1.0 200 OK; read -r line; true")
	respond := func() error {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		if _, err := bufio.NewReader(conn).ReadString('\n'); err != nil {
			return err
		}
		file, err := conn.(*net.UnixConn).File()
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }()
		server.Stdin, server.Stdout = file, file
		return server.Run()
	}
	done := make(chan error)
	go func() { done <- respond() }()
	pid, err := respondingProcess(t.Context(), socket)
	_ = l.Close()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if err != nil || pid != server.Process.Pid {
		t.Errorf("got process %d, %v; want %d", pid, err, server.Process.Pid)
	}
}

func TestUsualFileIsReadBehindProxy(t *testing.T) {
	dir := t.TempDir()
	socket := filepath.Join(dir, "s")
	file := filepath.Join(dir, "daemon.json")
	if err := os.WriteFile(file, []byte(`{"iptables": false}`), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	proxy := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Minute}}
	proxy.Start()
	defer proxy.Close()
	got, err := readConfig(t.Context(), socket, file)
	if !got.IPTables.Off || !strings.Contains(fmt.Sprint(err), "served by") {
		t.Errorf("got %+v, %v; want the file's setting, and an error about the proxy", got, err)
	}
}
