package ruleset

import "testing"

func TestEarlyReversePathCheckAdmitsNoForgedPacket(t *testing.T) {
	rs, err := New("weft", Support{Sockets: true, IPsec: true, Frames: true, Writes: true})
	if err != nil {
		t.Fatal(err)
	}
	testTables(rs, AllFeatures)[0].CasesOf(t, "testdata/early_reverse_path.cases")
}
