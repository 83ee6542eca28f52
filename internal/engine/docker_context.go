package engine

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/internal/input"
)

// Chosen returns the socket that the user has chosen for the docker command: by DOCKER_HOST, else by DOCKER_CONTEXT, else
// with `docker context use`. It returns "" for the default socket. That includes a context of another host, because weft
// inspects this one.
func Chosen(env func(string) string) (string, error) {
	if host := env("DOCKER_HOST"); host != "" {
		return Path(host)
	}
	dir := env("DOCKER_CONFIG")
	if dir == "" && env("HOME") != "" {
		dir = filepath.Join(env("HOME"), ".docker")
	}
	if dir == "" {
		return "", nil
	}
	name := env("DOCKER_CONTEXT")
	if name == "" {
		var config struct{ CurrentContext string }
		_ = readJSON(filepath.Join(dir, "config.json"), &config) // docker also goes on without a readable file
		name = config.CurrentContext
	}
	if name == "" || name == "default" {
		return "", nil
	}
	return contextSocket(dir, name)
}

// contextSocket returns the socket of a context in docker's configuration directory, or "" if it is on another host.
func contextSocket(dir, name string) (string, error) {
	var meta struct {
		Endpoints struct{ Docker struct{ Host string } }
	}
	id := fmt.Sprintf("%x", sha256.Sum256([]byte(name)))
	if readJSON(filepath.Join(dir, "contexts", "meta", id, "meta.json"), &meta) != nil {
		return "", fmt.Errorf("docker context %q: missing or unreadable in %s; choose one of `docker context ls`, or set DOCKER_HOST", name, dir)
	}
	socket, local := strings.CutPrefix(meta.Endpoints.Docker.Host, "unix://")
	if !local {
		return "", nil
	}
	return socket, nil
}

func readJSON(file string, into any) error {
	b, err := input.ReadBytes(file, input.MaxFileSize)
	if err != nil {
		return err
	}
	return json.Unmarshal(bytes.TrimPrefix(b, []byte("\ufeff")), into)
}
