package kernel

import (
	"io/fs"
	"os"
	"slices"
	"strings"
)

// placeholderUUIDs has the UUIDs of boards whose vendor set none. A new entry would change their [BoardID].
var placeholderUUIDs = []string{"03000200-0400-0500-0006-000700080009", "12345678-1234-5678-90ab-cddeefaabbcc"}

// Machine returns what distinguishes this machine from its clones: the UUID from the firmware or
// the hypervisor ("uuid …"), and the MAC addresses of its network cards ("mac …"). A copy of the
// disk shares neither. It does not use /etc/machine-id, which copies share and a managed plugin
// does not see. It returns nothing if neither exists, as in a container without devices.
func Machine() []string { return machine(os.DirFS("/sys")) }

func machine(sys fs.FS) (facts []string) {
	if uuid := firmwareUUID(sys); uuid != "" {
		facts = append(facts, "uuid "+uuid)
	}
	links, _ := fs.Glob(sys, "class/net/*") // Glob fails only for an invalid pattern
	for _, link := range links {
		if mac := factoryMAC(sys, link); mac != "" {
			facts = append(facts, "mac "+mac)
		}
	}
	slices.Sort(facts)
	return slices.Compact(facts)
}

// firmwareUUID returns the machine's SMBIOS UUID, or "" if it has none or a placeholder.
func firmwareUUID(sys fs.FS) string {
	uuid := readSysfs(sys, "class/dmi/id/product_uuid")
	if len(uuid) != 36 || slices.Contains(placeholderUUIDs, uuid) {
		return ""
	}
	if strings.Trim(uuid, uuid[:1]+"-") == "" { // all digits are the same
		return ""
	}
	return uuid
}

// factoryMAC returns the MAC address of a link, or "" if it is not from the factory. Virtual devices do not belong to the
// machine, and an address that was set, for instance by a bond, may be another card's.
func factoryMAC(sys fs.FS, link string) string {
	if !inSysfs(sys, link+"/device") || readSysfs(sys, link+"/addr_assign_type") != "0" {
		return ""
	}
	mac := readSysfs(sys, link+"/address")
	if strings.Trim(mac, "0:") == "" {
		return ""
	}
	return mac
}

// readSysfs returns an attribute in lower case, or "" if the machine lacks it.
func readSysfs(sys fs.FS, name string) string {
	b, err := fs.ReadFile(sys, name)
	if err != nil {
		return ""
	}
	return strings.ToLower(strings.TrimSpace(string(b)))
}

func inSysfs(sys fs.FS, name string) bool {
	_, err := fs.Stat(sys, name)
	return err == nil
}
