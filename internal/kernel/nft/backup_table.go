package nft

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/mdlayher/netlink"
)

// Copy is a table that holds a backup of the plugin's records while the plugin is not installed. It has no chains, so
// it affects no packet. The bytes are in the comments of a set's elements, which nft can list, save and load.
type Copy struct{ name string }

// copySuffix is the suffix of the table's name. No instance name can have it.
const copySuffix = ".records"

// commentBytes is how many bytes fit, in base64, into the 127 characters that nft accepts as a comment.
const commentBytes = 90

// CopyOf returns the Copy of the instance whose firewall table has that name.
func CopyOf(table string) Copy { return Copy{table + copySuffix} }

func (c Copy) table() *nftables.Table {
	return &nftables.Table{Name: c.name, Family: nftables.TableFamilyINet}
}

func (c Copy) set() *nftables.Set {
	return &nftables.Set{Table: c.table(), Name: "records", KeyType: nftables.TypeMark, KeyByteOrder: binaryutil.NativeEndian}
}

// open opens a socket in the calling thread's network namespace, for one transaction.
func (c Copy) open() (*nftables.Conn, error) {
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(s *netlink.Conn) error {
		return errors.Join(prepareSocket(s), s.SetWriteDeadline(time.Now().Add(nftTimeout)))
	}))
	if err != nil {
		return nil, fmt.Errorf("open netfilter socket: %w", err)
	}
	return conn, nil
}

// exists reports whether the table exists.
func (c Copy) exists(conn *nftables.Conn) (bool, error) {
	tables, err := conn.ListTablesOfFamily(nftables.TableFamilyINet)
	if err != nil {
		return false, fmt.Errorf("list nft tables: %w", err)
	}
	return slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Name == c.name }), nil
}

// Write replaces the backup table with one that holds b, or deletes the table if b is empty.
func (c Copy) Write(b []byte) error {
	conn, err := c.open()
	if err != nil {
		return err
	}
	defer func() { _ = conn.CloseLasting() }() // a failed close does not undo the committed transaction
	exists, err := c.exists(conn)
	if err != nil || !exists && len(b) == 0 {
		return err
	}
	if exists {
		conn.DelTable(c.table())
	}
	if len(b) > 0 {
		conn.AddTable(c.table())
		if err := conn.AddSet(c.set(), nil); err != nil {
			return fmt.Errorf("nft table %s: %w", c.name, err)
		}
		var els []nftables.SetElement
		for piece := range slices.Chunk(b, commentBytes) {
			key := binary.NativeEndian.AppendUint32(nil, uint32(len(els)))
			els = append(els, nftables.SetElement{Key: key, Comment: base64.RawURLEncoding.EncodeToString(piece)})
		}
		for some := range slices.Chunk(els, nftChunk) {
			if err := conn.SetAddElements(c.set(), some); err != nil {
				return fmt.Errorf("nft table %s: %w", c.name, err)
			}
		}
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("nft table %s: %w", c.name, err)
	}
	return nil
}

// Read returns the bytes of the backup, or nil if there is no backup table.
func (c Copy) Read() ([]byte, error) {
	conn, err := c.open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.CloseLasting() }() // the socket was only read from, so a failed close loses nothing
	if exists, err := c.exists(conn); err != nil || !exists {
		return nil, err
	}
	els, err := conn.GetSetElements(c.set())
	if err != nil {
		return nil, fmt.Errorf("nft table %s: %w", c.name, err)
	}
	if slices.ContainsFunc(els, func(e nftables.SetElement) bool { return len(e.Key) != 4 }) {
		return nil, fmt.Errorf("nft table %s: its set was not created by weft", c.name)
	}
	slices.SortFunc(els, func(a, b nftables.SetElement) int {
		return int(binary.NativeEndian.Uint32(a.Key)) - int(binary.NativeEndian.Uint32(b.Key))
	})
	var out []byte
	for n, e := range els {
		piece, err := base64.RawURLEncoding.DecodeString(e.Comment)
		if err != nil || binary.NativeEndian.Uint32(e.Key) != uint32(n) {
			return nil, fmt.Errorf("nft table %s: element %d is damaged", c.name, n)
		}
		out = append(out, piece...)
	}
	return out, nil
}
