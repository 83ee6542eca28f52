package ipam

import "testing"

func TestChosenMACOutlivesAdoption(t *testing.T) {
	l, server := newPendingHost(t)
	l.runWithMAC(server, nasMAC, nil)
	for range 2 {
		_, err := l.AdoptHostIdentity(t.Context(), HostIdentity{DUID: "00048ca82121addec7d085e115a2779d68f1"})
		must(t, err)
	}
	l.startContainer("nas", "", firstLeased)
	if mac := l.macAt(firstLeased); mac != nasMAC || len(l.chosenMACs.All()) != 1 {
		t.Errorf("the name asks with %x; records: %v", mac, l.chosenMACs.All())
	}
}

func TestAdoptedNameGetsAddressOfReplacedLease(t *testing.T) {
	old := newDHCPHost(t, nil)
	old.runService("db", secondLeased, secondLeased)
	identity, err := old.HostIdentity(t.Context())
	must(t, err)

	l := newDHCPHost(t, nil)
	l.runService("trial", secondLeased, secondLeased)
	_, err = l.AdoptHostIdentity(t.Context(), identity)
	must(t, err)
	l.startContainer("db", "", secondLeased)
}
