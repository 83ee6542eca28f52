package ipam

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestDividedHostsAvoidAddressesOfRemovedNetworks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P for web -> 10.44.0.1/24
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: free P 10.44.0.1 -> ok
			alpha: unpool P -> ok`)
		time.Sleep(time.Minute) // alpha hands its blocks over.
		play(t, l, all, div24, `
			beta: reboot
			beta: addr P for new -> 10.44.0.2/24
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P for web -> 10.44.0.1/24`)
	})
}
