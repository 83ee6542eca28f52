package nettrace

import (
	"slices"
	"testing"
)

func FuzzParseARP(f *testing.F) {
	reply := slices.Concat(make([]byte, 12), arpHeader, []byte{arpReply}, make([]byte, 20))
	f.Add(reply)
	f.Add(reply[:arpFrameLen-1])
	f.Fuzz(func(t *testing.T, frame []byte) {
		if packet, ok := parseARP(frame); ok != packet.Sender.Is4() {
			t.Errorf("%x: %+v, %t", frame, packet, ok)
		}
	})
}
