package dhcp

import "testing"

func TestDerivedDUIDIsFixedByBoardInstanceAndDataRoot(t *testing.T) {
	const board, want = "mac b8:27:eb:01:02:03", "0004be1b869c6be7b2af6f1c38bdbc9a6a2b"
	if got := FormatDUID(DeriveDUID(board, "local", "/var/lib/docker")); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	for what, other := range map[string][]byte{
		"board":     DeriveDUID("mac b8:27:eb:01:02:04", "local", "/var/lib/docker"),
		"instance":  DeriveDUID(board, "global", "/var/lib/docker"),
		"data root": DeriveDUID(board, "local", "/srv/docker"),
	} {
		if FormatDUID(other) == want {
			t.Errorf("another %s has the same DUID", what)
		}
	}
}

func TestParseDUIDReadsDUIDsAsRoutersShowThem(t *testing.T) {
	const want = "000427475904f5058abeb707fe757a970c70"
	for _, text := range []string{
		want,
		" 0x000427475904F5058ABEB707FE757A970C70\r\n",
		"00-04-27-47-59-04-F5-05-8A-BE-B7-07-FE-75-7A-97-0C-70",
		"ff:cd:4c:76:b6:0:4:27:47:59:4:f5:5:8a:be:b7:7:fe:75:7a:97:c:70",
		"ffcd.4c76.b600.0427.4759.04f5.058a.beb7.07fe.757a.970c.70",
	} {
		if got, err := ParseDUID(text); err != nil || FormatDUID(got) != want {
			t.Errorf("%q: %x, %v", text, got, err)
		}
	}
	for _, text := range []string{"", want[4:], want[:35], want + "0", want + "zz", "0001" + want[4:], "02:42:ac:11:00:02"} {
		if got, err := ParseDUID(text); err == nil {
			t.Errorf("%q is read as %x", text, got)
		}
	}
}

func TestDUIDListKeepsTheNewestDUIDsOnce(t *testing.T) {
	var list DUIDList
	for _, n := range []byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 5} {
		list = DecodeDUIDList(list.With([]byte{n}).Encode())
	}
	if got, want := string(list.Encode()), "05 09 08 07 06 04 03 02"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
