package join

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/cluster/gossip"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/overlay"
)

const (
	pollInterval = 200 * time.Millisecond
	dialTimeout  = 3 * time.Second
)

// Result is the state of a host that has joined.
type Result struct {
	Hosts   []string // Hosts has the names of the hosts that answer.
	OnlyTCP bool     // OnlyTCP is set if none of them has replied over UDP, as when a firewall drops it.
}

// Await waits until the plugin behind the admin socket hears other hosts, over UDP too, and until those that have
// forgotten this host admit it. If it hears none in time, the error says why the token's host does not answer. The token
// is empty if the plugin joins with its present settings. Without rejoin, nothing changes about forgotten hosts.
func Await(ctx context.Context, socket string, token overlay.JoinConfig, rejoin bool, timeout time.Duration) (Result, error) {
	deadline := time.Now().Add(timeout)
	for {
		var status struct{ Cluster overlay.Status }
		err := admin.Get(ctx, socket, admin.PathStatus, &status)
		var rejoinErr error
		if rejoin { // This request follows the query, because it has an effect only once another host has answered.
			rejoinErr = admin.Post(ctx, socket, admin.PathRejoin, struct{}{}, &struct{}{})
		}
		excluding := slices.IndexFunc(status.Cluster.Warnings, func(t cluster.Warning) bool { return t.Forgotten })
		expired := !time.Now().Before(deadline)
		if result := resultOf(status.Cluster); excluding < 0 && len(result.Hosts) > 0 && (!result.OnlyTCP || expired) {
			return result, nil
		}
		if !supervise.Sleep(ctx, pollInterval) {
			return Result{}, errors.New("interrupted")
		}
		switch {
		case !expired && !refusedByAll(token, status.Cluster.Warnings):
			continue
		case err != nil:
			return Result{}, err
		case excluding >= 0 && rejoinErr != nil:
			return Result{}, fmt.Errorf("not joined: %w", rejoinErr)
		case excluding >= 0:
			return Result{}, fmt.Errorf("not joined: %s has not admitted this host yet; repeat the command", status.Cluster.Warnings[excluding].Peer)
		case len(token.Peers) == 0:
			return Result{}, errors.New("not joined yet: no other host answers. One that returns may admit this host at once; " +
				"repeat the command if `weft doctor` then says that this host is forgotten")
		}
		peer := token.Peers[0]
		return Result{}, fmt.Errorf("not joined: %s", cause(peer, status.Cluster.Warnings, dial(ctx, peer)))
	}
}

// CheckHosts returns an error if none of the token's hosts accepts a connection. A host that is in the cluster already
// hears the others even if its new token is cut short.
func CheckHosts(ctx context.Context, token overlay.JoinConfig) error {
	for _, peer := range token.Peers {
		if dial(ctx, peer) == nil {
			return nil
		}
	}
	return fmt.Errorf("this host hears its cluster, but cannot connect to the token's host, %s; copy the whole line of `weft cluster token` again, on a host that runs", token.Peers[0])
}

func resultOf(status overlay.Status) Result {
	result := Result{OnlyTCP: true}
	for _, peer := range status.Peers {
		if peer.Unreachable.IsZero() && !peer.Unheard {
			result.Hosts = append(result.Hosts, peer.Name)
			result.OnlyTCP = result.OnlyTCP && peer.NoUDPReply
		}
	}
	return result
}

// refusedByAll reports whether each of the token's hosts has another password, so that waiting is pointless.
func refusedByAll(token overlay.JoinConfig, warnings []cluster.Warning) bool {
	for _, peer := range token.Peers {
		if !refusedBy(peer, warnings) {
			return false
		}
	}
	return len(token.Peers) > 0
}

func refusedBy(peer string, warnings []cluster.Warning) bool {
	return slices.ContainsFunc(warnings, func(t cluster.Warning) bool { return t.Peer == peer && gossip.IsWrongPassword(t) })
}

// cause says why a peer does not answer, from the plugin's warnings and the result of a TCP connection.
func cause(peer string, warnings []cluster.Warning, dialErr error) string {
	if t, missing := cluster.MissingUnderlay(warnings); missing {
		return strings.TrimSuffix(t.Reason+"; "+t.Remedy, "; ")
	}
	host, _ := splitPeer(peer)
	open := "on both hosts open " + PortsOf(peer).String()
	other := slices.IndexFunc(warnings, func(t cluster.Warning) bool { return t.Peer != peer })
	switch {
	case refusedBy(peer, warnings):
		return fmt.Sprintf("%s refuses the token, which is wrong or outdated; copy it again from `weft cluster token` there", host)
	case errors.As(dialErr, new(*net.DNSError)):
		return fmt.Sprintf("the name %s cannot be looked up; write the host's address after the token's @", host)
	case errors.Is(dialErr, syscall.ECONNREFUSED):
		return fmt.Sprintf("%s refuses connections; check `weft status` there, and %s", peer, open)
	case errors.Is(dialErr, syscall.ENETUNREACH):
		return fmt.Sprintf("this host has no route to %s; %s", host, remedy.StartVPN("take a new token after `weft set UNDERLAY=NAME` there"))
	case dialErr != nil:
		return fmt.Sprintf("%s does not answer; check that the host and any VPN to it run, and %s", peer, open)
	case other >= 0:
		t := warnings[other]
		return strings.TrimSuffix(fmt.Sprintf("%s: %s; %s", t.Peer, t.Reason, t.Remedy), "; ")
	}
	return fmt.Sprintf("%s accepts TCP, but no message arrives from it; %s", peer, open)
}

func dial(ctx context.Context, peer string) error {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(splitPeer(peer)))
	if err != nil {
		return err
	}
	return conn.Close()
}

func splitPeer(peer string) (host, port string) {
	host, port, err := net.SplitHostPort(peer)
	if err != nil {
		return peer, strconv.Itoa(gossip.Port)
	}
	return host, port
}
