package nft

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// SocketBuffer is the size of the buffers that the sockets ask for. A transaction must fit into twice that. In a user
// namespace, the kernel silently grants no more than net.core.wmem_max and rmem_max, which is often 212,992.
//
// Upstream: Linux commit 07100f3ba5d7: net/netlink/af_netlink.c, netlink_attachskb, netlink_sendmsg.
var SocketBuffer = 16 << 20

// prepareSocket sets the buffers of a socket, and keeps the replies to a transaction from filling them.
func prepareSocket(c *netlink.Conn) error {
	filter, err := bpf.Assemble(withoutEchoedRules())
	if err != nil {
		return err
	}
	return errors.Join(c.SetReadBuffer(SocketBuffer), c.SetWriteBuffer(SocketBuffer), c.SetBPF(filter))
}

// withoutEchoedRules returns a socket filter that drops the copy of each new rule, for which google/nftables always asks.
// The rules in a listing pass: they are parts of a multipart message.
func withoutEchoedRules() []bpf.Instruction {
	// A filter reads big-endian values, and the header has the host's byte order.
	asRead := func(value uint16) uint32 {
		return uint32(binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, value)))
	}
	const typeOffset, flagsOffset = 4, 6
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: typeOffset, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: asRead(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWRULE), SkipTrue: 3},
		bpf.LoadAbsolute{Off: flagsOffset, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: asRead(unix.NLM_F_MULTI), SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: ^uint32(0)},
	}
}

// isTooLarge reports whether a transaction has not fitted into the socket's buffer. The kernel has then seen none of it.
func isTooLarge(err error) bool { return errors.Is(err, unix.EMSGSIZE) }

func errTooLarge(err error) error {
	return fmt.Errorf("the change does not fit into the kernel's socket buffer (%w); on the host, outside any LXC container, type "+
		"`sysctl -w net.core.wmem_max=16777216 net.core.rmem_max=16777216`, keep both in /etc/sysctl.d, and try again", err)
}
