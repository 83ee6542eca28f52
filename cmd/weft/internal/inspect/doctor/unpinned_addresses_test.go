package doctor

import "testing"

func TestUnpinnedAddressesHaveOneCommandAndKeepExitCode(t *testing.T) {
	d := Document{Findings: checkUnpinnedAddresses(Facts{Unpinned: []string{"db", "web"}})}
	if len(d.Findings) != 1 || d.Findings[0].Do != "weft address pin db web" || d.Bad() {
		t.Errorf("got %+v, want one warning with the command", d.Findings)
	}
}
