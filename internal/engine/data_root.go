package engine

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/input"
)

// infoTimeout is how long Roots waits for the engine. Tests raise it.
var infoTimeout = time.Second

// Root queries the engine for its data directory.
func (c Client) Root(ctx context.Context, timeout time.Duration) (string, error) {
	e := openForCommand(c.Socket, maxItemSize)
	defer e.client.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var info struct{ DockerRootDir string }
	if err := e.get(ctx, "/info", &info); err != nil {
		return "", err
	}
	if !filepath.IsAbs(info.DockerRootDir) {
		return "", errors.New("the engine names no data directory")
	}
	return filepath.Clean(info.DockerRootDir), nil
}

// Roots returns the data directories of this host's engines, from three sources: the engine behind socket, its
// configuration file, and the command lines of running engines, which may not respond or may use other sockets.
//
// A process counts only if root started it and it shares this mount namespace: any user can start a program named
// dockerd, and a container's paths are not the host's.
func (c Client) Roots(ctx context.Context, config, proc string) (list []string) {
	if root, err := c.Root(ctx, infoTimeout); err == nil {
		list = append(list, root)
	}
	var file struct {
		DataRoot string `json:"data-root"`
	}
	if b, err := input.ReadBytes(config, input.MaxFileSize); err == nil && json.Unmarshal(b, &file) == nil && filepath.IsAbs(file.DataRoot) {
		list = append(list, filepath.Clean(file.DataRoot))
	}
	lines, _ := filepath.Glob(filepath.Join(proc, "[0-9]*", "cmdline")) // Glob fails only for a malformed pattern.
	here, _ := os.Readlink(filepath.Join(proc, "self", "ns", "mnt"))    // If Readlink fails, its empty result matches no process's mount namespace.
	for _, path := range lines {
		dir := filepath.Dir(path)
		if there, err := os.Readlink(filepath.Join(dir, "ns", "mnt")); err != nil || there != here || !runsAsRoot(dir) {
			continue
		}
		b, err := os.ReadFile(path)
		if err != nil {
			continue // the process has ended
		}
		if root := dataRootOf(b); root != "" {
			list = append(list, root)
		}
	}
	return list
}

// dataRootOf returns the data directory in the command line of an engine.
func dataRootOf(cmdline []byte) string {
	args := strings.Split(string(bytes.TrimRight(cmdline, "\x00")), "\x00")
	if filepath.Base(args[0]) != "dockerd" {
		return ""
	}
	for i, a := range args[1:] {
		name, value, ok := strings.Cut(a, "=")
		if !slices.Contains([]string{"--data-root", "-g", "--graph", "-data-root"}, name) {
			continue
		}
		if !ok && i+2 < len(args) {
			value = args[i+2]
		}
		if filepath.IsAbs(value) {
			return filepath.Clean(value)
		}
	}
	return ""
}

// runsAsRoot reports whether all user IDs of a process, including the real one, are root's.
func runsAsRoot(dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, "status"))
	return err == nil && slices.Contains(strings.Split(string(b), "\n"), "Uid:\t0\t0\t0\t0")
}
