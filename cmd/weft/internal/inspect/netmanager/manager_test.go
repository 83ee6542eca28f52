package netmanager

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

type files = map[string]string

// hostWith returns a root directory with files. A text that starts with "->" makes a symbolic link.
func hostWith(t *testing.T, all ...files) string {
	t.Helper()
	root := t.TempDir()
	for _, part := range append(all, files{"proc/thread-self/ns/net": "->net:[1]"}) {
		for name, text := range part {
			name = filepath.Join(root, name)
			err := os.MkdirAll(filepath.Dir(name), 0o755)
			if err != nil {
				t.Fatal(err)
			}
			if target, isLink := strings.CutPrefix(text, "->"); isLink {
				err = os.Symlink(target, name)
			} else {
				err = os.WriteFile(name, []byte(text), 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return root
}

// running returns the files of process 7, which started a day ago.
func running(args ...string) files {
	return files{
		"proc/7/comm": args[0] + "\n", "proc/7/cmdline": strings.Join(args, "\x00") + "\x00", "proc/7/ns/net": "->net:[1]",
		"proc/7/stat": strings.Repeat("0 ", 21) + "500 0", "proc/uptime": "86405.00 1.00\n",
	}
}

func managersOf(t *testing.T, root string) []Manager {
	t.Helper()
	list, err := ReadHost(root).Managers()
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestOnlyManagersThatTakeLinksNeedExclusion(t *testing.T) {
	const (
		dhcpcdFile  = "etc/dhcpcd.conf"
		connmanFile = "etc/connman/main.conf"
		early       = "run/systemd/network/10-early.network"
		shipped     = "usr/lib/systemd/network/80-wired.network"
		local       = "etc/systemd/network/80-wired.network"
		yocto       = "[Match]\nType=ether\nName=!veth*\nKernelCommandLine=!nfsroot\n[Network]\nDHCP=yes\n"
	)
	dhcpcd, connman, networkd := running(dhcpcdProcess), running(connmanProcess), running(networkdProcess)
	dhcpcd["run/dhcpcd/pid"] = "7\n"
	elsewhere := running(connmanProcess)
	elsewhere["proc/7/ns/net"] = "->net:[2]"
	for name, c := range map[string]struct {
		process, config files
		want            bool
	}{
		"nothing runs":             {nil, files{shipped: yocto, "run/dhcpcd/pid": "7\n"}, false},
		"in a container":           {elsewhere, nil, false},
		"dhcpcd":                   {dhcpcd, files{dhcpcdFile: "denyinterfaces veth* # wf*\n"}, true},
		"dhcpcd for one card":      {running(dhcpcdProcess, "eth0"), files{"run/dhcpcd/eth0-4.pid": "7\n"}, false},
		"dhcpcd allows cards":      {dhcpcd, files{dhcpcdFile: "allowinterfaces eth*,wlan0"}, false},
		"dhcpcd allows w*":         {dhcpcd, files{dhcpcdFile: "allowinterfaces e* w*"}, true},
		"dhcpcd denies":            {dhcpcd, files{dhcpcdFile: " denyinterfaces\tveth* wf*\r\n"}, false},
		"dhcpcd denies in a block": {dhcpcd, files{dhcpcdFile: "interface eth0\ndenyinterfaces wf*\n"}, true},
		"ConnMan":                  {connman, nil, true},
		"ConnMan's list":           {connman, files{connmanFile: "[General]\r\nNetworkInterfaceBlacklist = veth, wf\r\n"}, false},
		"ConnMan has no patterns":  {connman, files{connmanFile: "[General]\nNetworkInterfaceBlacklist=wf*\n"}, true},
		"ConnMan for one card":     {running(connmanProcess, "-i", "eth0"), nil, false},
		"ConnMan's other file":     {running(connmanProcess, "--config=/c"), files{"c": "[General]\nNetworkInterfaceBlacklist=wf"}, false},
		"Yocto":                    {networkd, files{shipped: yocto}, true},
		"saved on Windows":         {networkd, files{shipped: "\ufeff" + strings.ReplaceAll(yocto, "\n", "\r\n")}, true},
		"carriage returns":         {networkd, files{shipped: strings.ReplaceAll(yocto, "\n", "\r")}, true},
		"catch-all":                {networkd, files{shipped: "[Match]\nName=*\nType=!loopback bridge\nDriver=!veth dummy\n"}, true},
		"continued line":           {networkd, files{shipped: "[Match]\nName = en* \\\n; Wi-Fi\n w*"}, true},
		"cards by name":            {networkd, files{shipped: "[Match]\nName=en* eth*\n"}, false},
		"card by address":          {networkd, files{shipped: "[Match]\nMACAddress=02:00:00:00:00:01\n"}, false},
		"physical links":           {networkd, files{shipped: "[Match]\nType=ether\nKind=!*\n"}, false},
		"early catch-all":          {networkd, files{"etc/systemd/network/00-default.network": yocto}, true},
		"masked":                   {networkd, files{shipped: yocto, local: "->/dev/null"}, false},
		"drop-in":                  {networkd, files{shipped: yocto, local + ".d/a.conf": "[Match]\nName=\nName=eth0\n"}, false},
		"user's exclusion":         {networkd, files{shipped: yocto, early: "[Match]\nName=wf*\n[Link]\nUnmanaged=True"}, false},
		"conditional exclusion":    {networkd, files{shipped: yocto, early: "[Match]\nHost=a\n[Link]\nUnmanaged=yes"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			root := hostWith(t, c.process, c.config)
			before := managersOf(t, root)
			i := slices.IndexFunc(before, Manager.NeedsExclusion)
			if got := i >= 0; got != c.want {
				t.Fatalf("needs an exclusion: %t", got)
			}
			if !c.want {
				return
			}
			file := strings.TrimPrefix(before[i].File, root+"/")
			after := managersOf(t, hostWith(t, c.process, c.config, files{file: before[i].Exclude(c.config[file])}))[i]
			if after.NeedsExclusion() {
				t.Error("the exclusion has no effect")
			}
			if !after.Manages(Link{Name: "wfx0"}) {
				t.Error("the exclusion covers a card")
			}
		})
	}
}

func TestNetworkdPatternsFitAnInterfaceName(t *testing.T) {
	for _, pattern := range parseNetworkFile(networkdExclusion).match["Name"].include {
		if len(pattern) > 15 {
			t.Errorf("systemd 244 ignores %s", pattern)
		}
	}
}

func TestOnlyGeneratedNamesAreWefts(t *testing.T) {
	for _, l := range sampleLinks {
		if !l.NamedByWeft() {
			t.Errorf("%s is not recognized", l.Name)
		}
	}
	if (Link{Name: "wfb-uplink0"}).NamedByWeft() {
		t.Error("a user's link counts as weft's")
	}
}

func TestConnManIsStaleUntilRestarted(t *testing.T) {
	root := hostWith(t, running(connmanProcess), files{"etc/connman/main.conf": connmanConfig{}.Exclude("")})
	for age, want := range map[time.Duration]bool{time.Hour: true, 48 * time.Hour: false, -time.Hour: false} {
		if err := os.Chtimes(filepath.Join(root, "etc/connman/main.conf"), time.Time{}, time.Now().Add(-age)); err != nil {
			t.Fatal(err)
		}
		if m, err := ReadHost(root).connman(); err != nil || m.Stale != want {
			t.Errorf("with a file of age %v: stale %t, %v", age, m.Stale, err)
		}
	}
}

func TestRestoreKeepsLaterEdits(t *testing.T) {
	for _, c := range []struct {
		config                   Config
		original, from, to, want string
	}{
		{dhcpcdConfig{}, "duid\n", "\n", "\r\n", "duid\r\n"},
		{dhcpcdConfig{}, "duid\n", "?*", "?* eth1", "denyinterfaces " + linkPattern + " eth1\nduid\n"},
		{networkdConfig{}, "", "\n", "\r\n", ""},
		{networkdConfig{}, "", "Name=", "Name=veth* ", strings.Replace(networkdExclusion, "Name=", "Name=veth* ", 1)},
		{connmanConfig{}, "", "ham\n", "ham\nA=b\n", "[General]\nA=b\n"},
		{connmanConfig{}, "[General]\n", "ham", "ham,veth", "[General]\n" + blacklistKey + " = " + connmanDefaults + ",veth\n"},
		{connmanConfig{}, "[General]\n" + blacklistKey + "=a", "=", "=b,", "[General]\n" + blacklistKey + "=b,a"},
	} {
		edited := strings.ReplaceAll(c.config.Exclude(c.original), c.from, c.to)
		if got := c.config.Restore(edited); got != c.want {
			t.Errorf("%q became %q, want %q", edited, got, c.want)
		}
	}
}

func FuzzRestoreReversesExclude(f *testing.F) {
	for _, text := range []string{
		"", "\n", "duid", "[General]", "# a\n[General]\n# NetworkInterfaceBlacklist = a\n", "[General]\nNetworkInterfaceBlacklist=",
		"[General]\r\n  NetworkInterfaceBlacklist =\tdocker, veth, \r\n", "[Other]\nNetworkInterfaceBlacklist=a\n", "# caf\xe9\n",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parseNetworkFile(text).matches(sampleLinks[0])
		if strings.Contains(text, "wf") || strings.Contains(text, "weft") {
			return // It may have an exclusion already.
		}
		configs := []Config{parseDhcpcd(text), networkdConfig{}}
		if !startsWithKey(text) { // ConnMan rejects such a file.
			configs = append(configs, parseConnman(text))
		}
		for _, c := range configs {
			excluded := c.Exclude(text)
			if again := c.Exclude(excluded); again != excluded {
				t.Errorf("%T: repeated, %q became %q", c, excluded, again)
			}
			if got := c.Restore(excluded); got != text {
				t.Errorf("%T: %q came back as %q", c, text, got)
			}
		}
	})
}
