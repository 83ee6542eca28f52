package multicast

import (
	"bytes"
	"slices"
	"testing"
)

// FuzzParse checks that a datagram survives marshal, with a checksum that a receiver accepts.
func FuzzParse(f *testing.F) {
	header := []byte{0x45, 0, 0, 31, 0, 0, 0, 0, 255, 17, 0, 0, 10, 1, 0, 2, 224, 0, 0, 251}
	f.Add(slices.Concat(header, []byte{0x14, 0xe9, 0x14, 0xe9, 0, 11, 0, 0, 'a', 'b', 'c'}))
	f.Fuzz(func(t *testing.T, p []byte) {
		d, ok := parse(p)
		if !ok {
			return
		}
		u := d.marshal()
		back, ok := parse(slices.Concat(header[:12], p[12:20], u))
		if !ok || back.From != d.From || back.To != d.To || !bytes.Equal(back.Data, d.Data) {
			t.Fatalf("%v became %v", d, back)
		}
		sum := 0
		for w := range slices.Chunk(slices.Concat(p[12:20], []byte{0, 17}, u[4:6], u, make([]byte, len(u)%2)), 2) {
			sum += int(w[0])<<8 + int(w[1])
			sum = sum&0xffff + sum>>16
		}
		if sum != 0xffff {
			t.Errorf("the sum of %x is %x", u, sum)
		}
	})
}
