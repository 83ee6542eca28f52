package prefetch

import (
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/ipamapi"
)

// record is the stored form of a Pool.
type record struct {
	Version   int
	Host, URL string
	Request   ipamapi.Request      // the "network" request; the following fields hold the response
	Network   string               `json:",omitempty"`
	Subnet    netip.Prefix         `json:",omitzero"`
	Gateway   netip.Addr           `json:",omitzero"`
	MTU       int                  `json:",omitempty"`
	Routes    []ipamapi.Route      `json:",omitempty"`
	Taking    *pendingAllocation   `json:",omitempty"`
	Grants    map[netip.Addr]grant `json:",omitempty"`
}

// pendingAllocation is an allocation (the "take" call) whose response is not recorded yet.
type pendingAllocation struct {
	Key     string
	Address netip.Addr `json:",omitzero"`
}

// grant is an address that the server has granted.
type grant struct {
	MAC     string            `json:",omitempty"`
	Use     Use               `json:",omitzero"`  // the address's last user; a spare address has no endpoint and no name
	Due     bool              `json:",omitempty"` // the field Use has not been sent to the server yet
	Bound   bool              `json:",omitempty"` // Labels is the server's response for the options and the MAC address of Use
	Labels  map[string]string `json:",omitempty"`
	Refused string            `json:",omitempty"` // why the last bind failed
	Lost    bool              `json:",omitempty"` // the server does not list the address
	Back    bool              `json:",omitempty"` // the address is to be released at the server

	static bool      // a container has requested the address with --ip; stored in staticRecord
	freed  time.Time // when a container last released the address; zero if none has since the Pool was loaded
	failed time.Time // when the last call about the address got no response
}

func (r record) owns(a netip.Addr) bool { g, ok := r.Grants[a]; return ok && !g.Lost && !g.Back }

// accept validates the response to an allocation of want, and adds its grant. inUse means that this host has assigned
// the address.
func (r *record) accept(want netip.Addr, a ipamapi.Answer, inUse bool) error {
	if err := r.checkAddress(want, a.Address, inUse); err != nil {
		return err
	}
	mac, err := r.checkMAC(a.Address, a.MAC)
	old := r.Grants[a.Address] // if the server had lost the address, it must be told of the user again
	r.Grants[a.Address] = grant{MAC: mac, Use: old.Use, Due: old.Use.Endpoint != "", static: old.static, Back: err != nil && !inUse}
	return err
}
