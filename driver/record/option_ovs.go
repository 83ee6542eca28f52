package record

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// VLANs are those of a port in Open vSwitch: Tag of untagged frames, Trunks (sorted) of tagged ones.
type VLANs struct {
	Tag    int   `json:",omitempty"`
	Trunks []int `json:",omitempty"`
}

// OVS returns the name of the network's bridge, and whether that is Open vSwitch's.
func (o Options) OVS() (string, bool) { return strings.CutPrefix(o.Bridge, datapath.OVS) }

// Set reports whether the user named a VLAN.
func (v VLANs) Set() bool { return v.Tag != 0 || len(v.Trunks) > 0 }

func (v *VLANs) setTag(text string) (err error) {
	if v.Tag, err = strconv.Atoi(text); err != nil || v.Tag < 1 || v.Tag > 4094 {
		return fmt.Errorf("%q is not a VLAN; write a number from 1 to 4094", Clip(text))
	}
	return nil
}

func (v *VLANs) setTrunks(text string) error {
	for word := range strings.SplitSeq(strings.ReplaceAll(text, "+", ","), ",") { // --network splits at commas
		var one VLANs
		if err := one.setTag(strings.TrimSpace(word)); err != nil {
			return fmt.Errorf("%w, or several as 10,20 or 10+20", err)
		}
		v.Trunks = append(v.Trunks, one.Tag)
	}
	v.Trunks = slices.Compact(slices.Sorted(slices.Values(v.Trunks)))
	return nil
}
