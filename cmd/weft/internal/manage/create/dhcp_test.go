package create

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/dhcp"
)

func TestUserWithoutRootGetsSameLANNetwork(t *testing.T) {
	var network []string // the arguments of the network that exists
	var withoutSubnet error
	c := testCommand()
	c.Docker = func(args ...string) steps.Step {
		return steps.Step{Do: func(context.Context) error {
			switch {
			case args[1] == "rm":
				network = nil
			case network != nil:
				return errors.New("the name is taken")
			case withoutSubnet != nil && !slices.Contains(args, "--subnet"):
				return withoutSubnet
			default:
				network = args
			}
			return nil
		}}
	}
	expect(t, c, Flags{LAN: true}, "Created blue")
	ofRoot := network

	c.ProbeDHCP = nil
	c.Sudo = "sudo "
	for _, tc := range []struct {
		withoutSubnet error
		says          string
		want          []string
	}{
		{nil, "  sudo weft ps", ofRoot},
		{errors.New("an offer without the LAN's mask"), "Created blue", ofRoot},
		{dhcp.ErrSilent, "--range 192.168.1.192-192.168.1.223", nil},
	} {
		network = nil
		withoutSubnet = tc.withoutSubnet
		expect(t, c, Flags{LAN: true}, tc.says)
		if !slices.Equal(network, tc.want) {
			t.Errorf("after %v: the network is %q, want %q", withoutSubnet, network, tc.want)
		}
	}
}
