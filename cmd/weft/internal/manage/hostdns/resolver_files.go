package hostdns

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/resolver"
)

// These are the resolver services that can forward a domain to weft.
const (
	resolved       = "systemd-resolved"
	dnsmasq        = "dnsmasq"
	networkManager = "NetworkManager" // with dns=dnsmasq
)

var services = []string{resolved, dnsmasq, networkManager}

// paths has the path of each service's configuration file, with %s for the instance's name.
var paths = map[string]string{
	resolved:       "/etc/systemd/system/weft-dns-%s.service",
	dnsmasq:        "/etc/dnsmasq.d/weft-dns-%s.conf",
	networkManager: "/etc/NetworkManager/dnsmasq.d/weft-dns-%s.conf",
}

// heading starts the lines of a file that list its domains.
const heading = "# Written by weft dns, for: "

const (
	commandTime  = time.Minute      // the limit on each call of systemctl or nmcli
	startTime    = 10 * time.Second // how long a restarted resolver may take to answer
	pollInterval = 250 * time.Millisecond
)

// Host is the host's resolver, as far as one instance is concerned.
type Host struct {
	Root     string // the file system root; "" for /
	Instance datapath.Instance
}

// Files returns the resolver configuration files of all instances.
func Files(root string) (list []string) {
	for _, service := range services {
		found, _ := filepath.Glob(filepath.Join(root, fmt.Sprintf(paths[service], "*"))) // Glob fails only for a malformed pattern
		list = append(list, found...)
	}
	return list
}

// InstanceOf returns the instance to which one of Files belongs.
func InstanceOf(file string) (name string, ok bool) {
	return strings.CutPrefix(strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)), "weft-dns-")
}

func (h Host) file(service string) string {
	return filepath.Join(h.Root, fmt.Sprintf(paths[service], h.Instance.Name))
}

// Domains returns the domains that the host forwards to weft.
func (h Host) Domains() (list []string) {
	for service := range paths {
		text, _ := os.ReadFile(h.file(service)) // a missing file means no domains
		for line := range strings.Lines(string(text)) {
			if rest, ok := strings.CutPrefix(line, heading); ok {
				list = append(list, strings.Fields(rest)...)
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// Send makes the host forward exactly these domains to weft, and returns the configuration file. If the resolver
// rejects the domains, Send restores the previous ones.
func (h Host) Send(ctx context.Context, domains []string) (file string, err error) {
	before := h.Domains()
	for _, file := range Files(h.Root) {
		name, _ := InstanceOf(file)
		for _, d := range (Host{h.Root, datapath.Instance{Name: name}}).Domains() {
			if slices.Contains(domains, d) && !slices.Contains(before, d) {
				return "", fmt.Errorf("%s: this host sends it to instance %s; first run weft dns --instance %[2]s --remove %[1]s", d, name)
			}
		}
	}
	service, err := h.choose(ctx, domains)
	if err != nil {
		return "", err
	}
	if err := h.write(ctx, service, domains); err != nil {
		ctx := context.WithoutCancel(ctx)
		if len(before) > 0 {
			return "", errors.Join(err, h.write(ctx, service, before))
		}
		_, undo := h.remove(ctx, service, "restart")
		return "", errors.Join(err, undo)
	}
	for _, other := range services {
		if other != service { // the host may have switched resolvers
			_, failed := h.remove(ctx, other, "try-restart")
			err = errors.Join(err, failed)
		}
	}
	return h.file(service), err
}

// choose returns the resolver service that the host's programs query.
func (h Host) choose(ctx context.Context, domains []string) (string, error) {
	first := "127.0.0.1" // Programs query it if the file names no server.
	if servers := resolver.ServersIn(filepath.Join(h.Root, "/etc/resolv.conf")); len(servers) > 0 {
		first = servers[0]
	}
	_, managed := h.managedDnsmasq()
	if managed == first {
		return networkManager, nil
	}
	service := dnsmasq
	if first == "127.0.0.53" {
		service = resolved
	}
	if (strings.HasPrefix(first, "127.") || first == "::1") && isActive(ctx, service) {
		return service, nil
	}
	const notAsked = `%s runs, but this host asks %s for names; make "nameserver %s" the first line of /etc/resolv.conf`
	if managed != "" {
		return "", fmt.Errorf(notAsked, "NetworkManager's dnsmasq", first, managed)
	}
	for _, s := range [][2]string{{dnsmasq, "127.0.0.1"}, {resolved, "127.0.0.53"}} {
		if isActive(ctx, s[0]) {
			return "", fmt.Errorf(notAsked, s[0], first, s[1])
		}
	}
	remedy := "install one of them"
	if isActive(ctx, networkManager) {
		remedy = "set dns=dnsmasq under [main] in /etc/NetworkManager/NetworkManager.conf and run systemctl reload NetworkManager"
	}
	return "", fmt.Errorf("this host asks %s for names, which is neither its systemd-resolved nor its dnsmasq service; "+
		"%s, or give another DNS server on this host (a container needs --network host) the equivalent of %s",
		first, remedy, h.serverLine(domains))
}

func (h Host) serverLine(domains []string) string {
	at := resolver.HostAddress(h.Instance)
	return fmt.Sprintf("server=/%s/%s#%d", strings.Join(domains, "/"), at.Addr(), at.Port())
}

// unit is a systemd unit that configures systemd-resolved whenever resolved starts. A server in resolved's global
// settings would get all queries, so weft's server gets a dedicated link, which outlives the bridges. resolved uses a
// link only if it has a carrier and an address with more than link scope.
const unit = `[Unit]
Description=Names of weft's containers for this host
After=systemd-resolved.service
PartOf=systemd-resolved.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStartPre=-ip link delete {link}
ExecStart=ip link add {link} type veth peer name {link}p
ExecStart=ip address add {address}/32 scope site dev {link}
ExecStart=ip link set {link}p up
ExecStart=ip link set {link} up
ExecStart=resolvectl default-route {link} no
ExecStart=resolvectl llmnr {link} no
ExecStart=resolvectl dnssec {link} no
ExecStart=resolvectl dnsovertls {link} no
ExecStart=resolvectl domain {link} {domains}
ExecStart=resolvectl dns {link} {server}
ExecStopPost=-ip link delete {link}

[Install]
WantedBy=systemd-resolved.service
`

// text returns the contents of a service's file.
func (h Host) text(service string, domains []string) string {
	if service != resolved { // dnsmasq reads only 1,024 bytes of a line, and its stop-dns-rebind would drop private addresses
		var b strings.Builder
		for _, d := range domains {
			fmt.Fprintf(&b, "%s%s\n%s\nrebind-domain-ok=/%[2]s/\n", heading, d, h.serverLine([]string{d}))
		}
		return b.String()
	}
	first, at := heading+strings.Join(domains, " ")+"\n", resolver.HostAddress(h.Instance)
	return first + strings.NewReplacer("{link}", fmt.Sprintf("wfn%08x", h.Instance.Group), "{address}", at.Addr().String(),
		"{server}", at.String(), "{domains}", "~"+strings.Join(domains, " ~")).Replace(unit)
}

// write writes a service's file and applies it.
func (h Host) write(ctx context.Context, service string, domains []string) error {
	file := h.file(service)
	if err := os.WriteFile(file, []byte(h.text(service, domains)), 0o644); err != nil { //nolint:gosec // it has no secret
		return fmt.Errorf("configure %s: %w", service, err)
	}
	if service == networkManager {
		return h.restartManagedDnsmasq(ctx)
	}
	if service == dnsmasq {
		return restart(ctx, "restart", dnsmasq) // dnsmasq does not read its configuration on a reload
	}
	if err := systemctl(ctx, "enable", filepath.Base(file)); err != nil {
		return err
	}
	return restart(ctx, "restart", filepath.Base(file))
}

// Remove undoes Send, and returns the files that it has removed.
func (h Host) Remove(ctx context.Context) (removed []string, err error) {
	for _, service := range services {
		there, failed := h.remove(ctx, service, "try-restart")
		if there && failed == nil {
			removed = append(removed, h.file(service))
		}
		err = errors.Join(err, failed)
	}
	return removed, err
}

// remove removes a service's file, if there is one. verb is the systemctl command that restarts dnsmasq.
func (h Host) remove(ctx context.Context, service, verb string) (there bool, err error) {
	file := h.file(service)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if service == resolved {
		if err := systemctl(ctx, "disable", "--now", filepath.Base(file)); err != nil {
			return true, err
		}
	}
	if err := os.Remove(file); err != nil {
		return true, fmt.Errorf("configure %s: %w", service, err)
	}
	switch {
	case service == resolved:
		return true, systemctl(ctx, "daemon-reload")
	case service == networkManager:
		return true, h.restartManagedDnsmasq(ctx)
	case systemctl(ctx, "cat", dnsmasq) != nil:
		return true, nil //nolint:nilerr // it has been uninstalled
	}
	return true, restart(ctx, verb, dnsmasq)
}

// restart resets a unit's start counter before it restarts the unit. systemd refuses a sixth start within ten seconds,
// which would leave the host without DNS.
func restart(ctx context.Context, verb, name string) error {
	_ = systemctl(ctx, "reset-failed", name) // reset-failed fails only for a unit that is not loaded, and so has no counter
	return systemctl(ctx, verb, name)
}

func isActive(ctx context.Context, service string) bool {
	return systemctl(ctx, "is-active", service) == nil
}

func systemctl(ctx context.Context, args ...string) error { return run(ctx, "systemctl", args...) }

func run(ctx context.Context, program string, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil { //nolint:gosec // the arguments are weft's own
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}
