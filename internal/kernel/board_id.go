package kernel

import (
	"cmp"
	"io/fs"
	"os"
	"slices"
	"strings"
)

const (
	// initialNamespaceSysctl exists only in the machine's first network namespace. A managed plugin shares the namespace
	// of its engine, so it lacks the file only if that engine runs in a container or without root.
	initialNamespaceSysctl = "/proc/sys/net/core/netdev_max_backlog"
	// raspberryOUI begins the MAC address of a Raspberry Pi 3, whose built-in card is a USB device.
	raspberryOUI = "b8:27:eb:"
	// qemuDefaultMAC belongs to the first card of every QEMU guest that was given no address.
	qemuDefaultMAC = "52:54:00:12:34:56"
)

// BoardID returns a text that identifies this machine's hardware whatever its disk, or "" if there is none, or the host
// is a container. It has the factory MAC address of the first connected card, and the firmware's UUID if there is one.
// A UUID alone does not count, because no list has all those that boards or cloned guests share.
//
// DUIDs are derived from the text, so it must never change for the same hardware.
//
// It cannot use a board's serial number: Docker hides the device tree, and with it that number, from plugins.
func BoardID() string {
	if _, err := os.Stat(initialNamespaceSysctl); err != nil {
		return ""
	}
	return boardID(os.DirFS("/sys"))
}

func boardID(sys fs.FS) string {
	uuid := firmwareUUID(sys)
	for _, card := range connectedCards(sys) {
		if uuid != "" {
			return "mac " + card.mac + " uuid " + uuid
		}
		removable := card.attachment == usbCard && !strings.HasPrefix(card.mac, raspberryOUI)
		if !removable && card.mac != qemuDefaultMAC {
			return "mac " + card.mac
		}
	}
	return ""
}

// cardAttachment orders network cards, beginning with those that most likely stay with their board and in use.
type cardAttachment int

const (
	onboardCard cardAttachment = iota // the firmware lists it as part of the board
	wiredCard
	usbCard
	wirelessCard
)

// physicalCard is a network card with a factory MAC address.
type physicalCard struct {
	mac        string
	attachment cardAttachment
	busPath    string
}

// connectedCards returns the cards that have carrier, by attachment and position on the bus.
func connectedCards(sys fs.FS) []physicalCard {
	var cards []physicalCard
	links, _ := fs.Glob(sys, "class/net/*") // Glob fails only for an invalid pattern
	for _, link := range links {
		mac := factoryMAC(sys, link)
		if own := readSysfs(sys, link+"/bonding_slave/perm_hwaddr"); own != "" && inSysfs(sys, link+"/device") {
			mac = own // a bond gives all its members one address
		}
		if mac == "" || readSysfs(sys, link+"/carrier") != "1" {
			continue
		}
		card := physicalCard{mac: mac, attachment: wiredCard}
		target, _ := fs.ReadLink(sys, link) // without it, the MAC address decides the order
		card.busPath, _, _ = strings.Cut(target, "/net/")
		switch {
		case strings.Contains(card.busPath, "/usb"):
			card.attachment = usbCard
		case inSysfs(sys, link+"/phy80211"):
			card.attachment = wirelessCard
		case inSysfs(sys, link+"/device/acpi_index"), inSysfs(sys, link+"/device/index"):
			card.attachment = onboardCard
		}
		cards = append(cards, card)
	}
	slices.SortFunc(cards, func(a, b physicalCard) int {
		return cmp.Or(cmp.Compare(a.attachment, b.attachment), cmp.Compare(a.busPath, b.busPath), cmp.Compare(a.mac, b.mac))
	})
	return cards
}
