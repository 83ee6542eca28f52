package kernel

import (
	"context"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/supervise"
)

// listenAgain is the wait before subscribing to notifications again after an error.
const listenAgain = 5 * time.Second

// Damaged receives a value when another program removed something that networks need: rules of
// weft's table or of the FORWARD chains, a link, its address, or a container's place in its bridge.
// One value may stand for several changes, and weft's own changes may cause one.
func (k *Kernel) Damaged() <-chan struct{} { return k.damaged }

// Moved receives a value when an address or a link of the host changed, so that other hosts may
// reach it at another address. One value may stand for several changes.
func (k *Kernel) Moved() <-chan struct{} { return k.moved }

// Watch listens to the kernel's notifications about links, addresses and nftables until ctx ends. It does not see
// changes to most routes, sysctls and iptables-legacy: the kernel sends no notifications for them, or none that
// distinguish weft's objects from others.
func (k *Kernel) Watch(ctx context.Context) error {
	var tasks sync.WaitGroup
	linksChanged := make(chan struct{}, 1)
	tasks.Go(func() { k.followClientLinks(ctx, linksChanged) })
	tasks.Go(func() { k.followForeignPorts(ctx) })
	links := func(ctx context.Context, damaged func()) error {
		defer k.listening.Store(false)
		return k.links.Watch(ctx, damaged, func() {
			k.moves.Add(1)
			k.listening.Store(true)
			supervise.Wake(k.moved)
			supervise.Wake(linksChanged)
		})
	}
	for what, watch := range map[string]func(context.Context, func()) error{"the firewall": k.watchFirewall, "links": links} {
		tasks.Go(func() { k.listen(ctx, what, watch) })
	}
	tasks.Wait()
	return nil
}

func (k *Kernel) listen(ctx context.Context, what string, watch func(context.Context, func()) error) {
	for logged := false; ctx.Err() == nil; {
		err := watch(ctx, func() { supervise.Wake(k.damaged) })
		if err != nil && !logged {
			logged = true
			k.log.WithError(err).Warnf("no notifications about changes of %s: repairs take up to 30 s", what)
		}
		supervise.Sleep(ctx, listenAgain)
	}
}

// HookDue receives a value when a FORWARD chain without weft's rule got another rule or a policy, as when a firewall
// starts. The chain may need weft's rule from then on. With host access, that holds for every FORWARD chain, because the
// rule for on-link devices must stay below the host's.
func (k *Kernel) HookDue() <-chan struct{} { return k.hookDue }

func (k *Kernel) watchFirewall(ctx context.Context, damaged func()) error {
	return k.firewall.Watch(ctx, damaged, func(v6 bool) {
		if !k.hook.Installed(v6) || k.hook.AdmitsOnLink() {
			supervise.Wake(k.hookDue)
		}
	})
}
