package dhcp

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/input"
)

const (
	duidSize = 18 // two bytes for the type, and the UUID
	// A client identifier of RFC 4361 has its type and an IAID before the DUID.
	clientIDType   = 0xff
	clientIDHeader = 5
	// maxListedDUIDs limits a DUIDList.
	maxListedDUIDs = 8
)

// DeriveDUID returns the DUID of a new installation. Routers have reservations that depend on the result, so the formula
// must never change.
func DeriveDUID(board, instance, dataRoot string) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "weft DUID\x00%s\x00%s\x00%s", board, instance, dataRoot))
	return DUID([16]byte(sum[:16]))
}

// RandomDUID returns a DUID that no other host has.
func RandomDUID() []byte {
	var uuid [16]byte
	_, _ = rand.Read(uuid[:]) // crypto/rand.Read never fails
	return DUID(uuid)
}

// FormatDUID returns a DUID in hexadecimal digits.
func FormatDUID(id []byte) string { return hex.EncodeToString(id) }

// ParseDUID reads a DUID in hexadecimal digits, with or without separators. It also takes a container's client identifier,
// as routers list it.
func ParseDUID(text string) ([]byte, error) {
	digits := strings.TrimPrefix(input.Keyword(text), "0x")
	groups := strings.FieldsFunc(digits, func(r rune) bool { return strings.ContainsRune(":-. ", r) })
	for at, group := range groups {
		if len(group) == 1 { // Some routers omit leading zeros.
			groups[at] = "0" + group
		}
	}
	id, err := hex.DecodeString(strings.Join(groups, ""))
	if len(id) == clientIDHeader+duidSize && id[0] == clientIDType {
		id = id[clientIDHeader:]
	}
	if err != nil || len(id) != duidSize || !bytes.HasPrefix(id, []byte{0, 4}) {
		return nil, fmt.Errorf("%.80q: not a DUID of weft; write the 36 hexadecimal digits that `weft identity` prints, beginning with 0004", text)
	}
	return id, nil
}

// DUIDList has formatted DUIDs, the newest first.
type DUIDList []string

// DecodeDUIDList reads the result of [DUIDList.Encode].
func DecodeDUIDList(record []byte) DUIDList { return strings.Fields(string(record)) }

// Encode returns the list as it is stored.
func (l DUIDList) Encode() []byte { return []byte(strings.Join(l, " ")) }

// Contains reports whether the list has a DUID.
func (l DUIDList) Contains(id []byte) bool { return slices.Contains(l, FormatDUID(id)) }

// With returns a list that begins with a DUID. If it gets too long, the oldest is dropped.
func (l DUIDList) With(id []byte) DUIDList {
	longer := append(DUIDList{FormatDUID(id)}, l.Without(id)...)
	return longer[:min(len(longer), maxListedDUIDs)]
}

// Without returns a list that lacks a DUID.
func (l DUIDList) Without(id []byte) DUIDList {
	return slices.DeleteFunc(slices.Clone(l), func(listed string) bool { return listed == FormatDUID(id) })
}
