package driver

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

func TestRefusalWithoutDNSSaysHowToBecomeTheGateway(t *testing.T) {
	for want, via := range map[string]record.Via{
		"name it vpn":                   {Container: "vpn"},
		"the endpoint option group=vpn": {Group: "vpn"},
	} {
		behind := record.Network{ID: net1, Options: record.Options{Via: via}}
		if err := hostDNSError(behind, record.Network{ID: net2}); !strings.Contains(err.Error(), want) {
			t.Errorf("egress=%s: %v", via, err)
		}
	}
}
