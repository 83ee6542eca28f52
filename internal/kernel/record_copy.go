package kernel

import (
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft"
)

// RecordCopy returns the nftables storage in which an instance leaves a copy of its records while it is stopped.
func RecordCopy(instance string) (nft.Copy, error) {
	in, err := datapath.InstanceOf(instance)
	return nft.CopyOf(in.Table), err
}
