package netmanager

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Names of processes, which the kernel cuts off after 15 bytes.
const (
	dhcpcdProcess         = "dhcpcd"
	connmanProcess        = "connmand"
	networkdProcess       = "systemd-network"
	networkManagerProcess = "NetworkManager"
)

// linkClients are the programs that can be started for one link, and then have its name among their arguments.
var linkClients = []string{dhcpcdProcess, "dhclient", "udhcpc", "avahi-autoipd"}

// Host has the programs that configure links in this network namespace.
type Host struct {
	root      string
	processes []process
}

type process struct {
	dir  string // its directory in /proc
	name string
	args []string
}

// ReadHost finds the running programs. It sees those of other users only as root. root replaces "/" in tests.
func ReadHost(root string) Host {
	h := Host{root: root}
	own, err := os.Readlink(h.path("/proc/thread-self/ns/net"))
	if err != nil {
		return h
	}
	wanted := append([]string{connmanProcess, networkdProcess, networkManagerProcess}, linkClients...)
	dirs, _ := filepath.Glob(h.path("/proc/[0-9]*")) // The pattern is valid.
	for _, dir := range dirs {
		name := readProc(dir, "comm")
		if !slices.Contains(wanted, name) {
			continue
		}
		if namespace, _ := os.Readlink(filepath.Join(dir, "ns/net")); namespace == own {
			h.processes = append(h.processes, process{dir, name, strings.Split(readProc(dir, "cmdline"), "\x00")})
		}
	}
	return h
}

// ClientOn returns the name of a DHCP or zeroconf client that runs for one link, or "".
func (h Host) ClientOn(link string) string {
	for _, p := range h.processes {
		words := p.words()
		switch {
		case p.name == networkManagerProcess:
			leases, _ := filepath.Glob(h.path("/var/lib/NetworkManager/*-" + link + ".lease")) // An odd name has no lease.
			if len(leases) > 0 {
				return p.name
			}
		case !slices.Contains(linkClients, p.name), slices.Contains(words, "[BPF"): // dhcpcd's helpers name their link too.
		case slices.Contains(words, link), slices.Contains(words, "["+link+"]"):
			return p.name
		}
	}
	return ""
}

func (h Host) path(name string) string { return filepath.Join("/", h.root, name) }

func (h Host) process(name string) (process, bool) {
	for _, p := range h.processes {
		if p.name == name {
			return p, true
		}
	}
	return process{}, false
}

// readProc returns a file below /proc, or "" if its process has ended.
func readProc(dir, name string) string {
	text, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(text))
}

// words returns the words of the command line, which some programs replace with a title.
func (p process) words() []string { return strings.Fields(strings.Join(p.args, " ")) }

// option returns the values of an option on the command line, separated by commas.
func (p process) option(short, long string) string {
	var values []string
	for i, arg := range p.args {
		if value, ok := strings.CutPrefix(arg, long+"="); ok {
			values = append(values, value)
		} else if (arg == short || arg == long) && i+1 < len(p.args) {
			values = append(values, p.args[i+1])
		}
	}
	return strings.Join(values, ",")
}

// olderThan reports whether the process is known to have started before the last change of a file.
func (p process) olderThan(file string) bool {
	const (
		startField = 21                    // starttime in proc_pid_stat(5)
		tick       = 10 * time.Millisecond // USER_HZ
	)
	info, err := os.Stat(file)
	fields := strings.Fields(readProc(p.dir, "stat"))
	if err != nil || len(fields) <= startField {
		return false
	}
	ticks, err := strconv.ParseInt(fields[startField], 10, 64)
	if err != nil {
		return false
	}
	seconds, _, _ := strings.Cut(readProc(filepath.Dir(p.dir), "uptime"), " ")
	uptime, err := time.ParseDuration(seconds + "s")
	if err != nil {
		return false
	}
	age := uptime - time.Duration(ticks+1)*tick
	fileAge := time.Since(info.ModTime()) // It is negative if the clock has not been set since the boot.
	return fileAge >= 0 && age > fileAge
}
