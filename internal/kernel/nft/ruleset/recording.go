package ruleset

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// Both tables record who connects to whom, for `weft connections`. Their chains come just before those of policies, so
// they see refused attempts too. They never drop a packet.

const (
	// maxAttempts limits each set of attempts. Only new entries count towards the rates below, so within
	// datapath.RecordTimeout one client adds at most 600, and all clients of one server 6,000.
	maxAttempts             = 1 << 16
	clientRate, clientBurst = 5, 300
	serverRate, serverBurst = 50, 3000
	// maxOutsideClients limits the clients that have their own rate, because their addresses can be forged. Further ones
	// share the rate of their server.
	maxOutsideClients = 1 << 12
	// servedTimeout is how long a port counts as a server's after its attempt was recorded. It outlasts the attempt, so
	// that replies are known until the client's next packet has renewed both.
	servedTimeout = 3 * datapath.RecordTimeout
)

// recorder names the table that records. It is the start of the names of its sets.
type recorder string

const (
	frameRecorder  recorder = "frame"
	routedRecorder recorder = "routed"
)

func (r recorder) set(name string, v6 bool) string { return suffix(string(r)+"_"+name, v6) }

func (r recorder) isFamily(v6 bool) []expr.Any {
	switch {
	case r == routedRecorder:
		return family(v6)
	case v6:
		return ip6
	}
	return ip4
}

// containerSet names a set that has a local container as its key: its bridge port for frames, and otherwise its address.
func (r recorder) containerSet(name string, v6 bool) string {
	if r == frameRecorder {
		return string(r) + "_" + name
	}
	return r.set(name, v6)
}

// sets returns the sets that the recorder's rules fill.
func (r recorder) sets() (defs []Set) {
	var link []field
	if r == frameRecorder {
		link = []field{fieldLink}
	}
	for _, v6 := range families {
		add := func(name string, size uint32, kind *datapath.AttemptKind, key ...field) {
			defs = append(defs, Set{Set: datapath.Set(name), v6: v6, Key: key, Counts: true, size: size, Attempts: kind})
		}
		withPort := slices.Concat(link, []field{fieldHost, fieldTo, fieldProto, fieldPort})
		add(r.set("started", v6), maxAttempts, new(datapath.AttemptStarted), withPort...)
		add(r.set("open", v6), maxAttempts, new(datapath.AttemptOpen), withPort...)
		add(r.set("portless", v6), maxAttempts, new(datapath.AttemptStarted), withPort[:len(withPort)-1]...)
		outsider := slices.Concat(link, []field{fieldHost})
		add(r.set("client_rate", v6), maxOutsideClients, nil, outsider...)
		add(r.set("client_over", v6), maxOutsideClients, new(datapath.AttemptClientLimited), outsider...)
		client, server := fieldHost, fieldTo
		if r == frameRecorder {
			defs = append(defs, Set{Set: datapath.Set(r.set("served", v6)), v6: v6, Key: withPort, Counts: true, size: maxAttempts, Servers: true})
			if v6 { // the sets of bridge ports serve both families
				continue
			}
			client, server = fieldLink, fieldLink
		}
		add(r.containerSet("container_rate", v6), maxAttempts, nil, client)
		add(r.containerSet("container_over", v6), maxAttempts, new(datapath.AttemptContainerLimited), client)
		add(r.containerSet("server_rate", v6), maxAttempts, nil, server)
		add(r.containerSet("server_over", v6), maxAttempts, new(datapath.AttemptServerLimited), server)
	}
	return defs
}

// recordSide is a recorder with the end of the connection at which the recorded container is.
type recordSide struct {
	recorder
	toContainer bool // toContainer is set if the client is no recorded container, but the server is
}

func (r recorder) sides() []recordSide { return []recordSide{{r, false}, {r, true}} }

// chain names one of the side's chains.
func (s recordSide) chain(step string) string {
	if s.toContainer {
		return string(s.recorder) + "_to_" + step
	}
	return string(s.recorder) + "_from_" + step
}

// key puts the container's bridge port in front of a key for frames, because overlapping networks share addresses.
func (s recordSide) key(parts ...source) []source {
	switch {
	case s.recorder == routedRecorder:
		return parts
	case s.toContainer:
		return slices.Concat([]source{oif}, parts)
	}
	return slices.Concat([]source{iif}, parts)
}

// container returns the key of the recorded container. On a bridge, a container cannot forge it.
func (s recordSide) container(v6 bool) []source {
	switch {
	case s.recorder == frameRecorder:
		return s.key()
	case s.toContainer:
		return []source{daddr(v6)}
	}
	return []source{saddr(v6)}
}

// attempt returns a packet's key in the sets of attempts with ports.
func (s recordSide) attempt(v6 bool) []source { return s.key(saddr(v6), daddr(v6), l4proto, dport) }

// chains returns the recorder's chains, other than its base chains.
func (r recorder) chains(t *nftables.Table) (cs []*nftables.Chain) {
	for _, s := range r.sides() {
		for _, step := range []string{
			// Chain SIDE_record finds the packets of a client, and tells those that start a connection from later ones.
			"record",
			// Chain SIDE_started counts a packet that may start a connection.
			"started",
			// Chain SIDE_open records that a connection carries packets.
			"open",
			// Chain SIDE_portless counts a packet of a protocol without ports, such as a ping.
			"portless",
			// Chain SIDE_rate ends the recording of a packet if its client or server has added too many entries.
			"rate",
		} {
			cs = append(cs, &nftables.Chain{Name: s.chain(step), Table: t})
		}
	}
	return cs
}

// recordingChain returns a base chain of a recorder.
func recordingChain(t *nftables.Table, name string, hook *nftables.ChainHook, prio nftables.ChainPriority) *nftables.Chain {
	return &nftables.Chain{Name: name, Table: t, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &prio, Policy: new(nftables.ChainPolicyAccept)}
}

// entries returns the rules that add the entries for the packets of clients. The lookup of an entry counts the packet.
func (s recordSide) entries() (rs []Rule) {
	accept, timeout := verdict(expr.VerdictAccept), datapath.RecordTimeout
	for _, v6 := range families {
		ip := s.isFamily(v6)
		for _, x := range []struct {
			step    string
			key     []source
			counter []expr.Any
		}{
			{"started", s.attempt(v6), counter()},
			{"open", s.attempt(v6), nil},
			{"portless", s.key(saddr(v6), daddr(v6), l4proto), counter()},
		} {
			chain, set := s.chain(x.step), s.set(x.step, v6)
			rs = append(rs,
				in(chain, ip, isIn(set, x.key...), accept),
				in(chain, ip, jump(s.chain("rate"))),
				in(chain, ip, addTo(set, x.key, timeout, x.counter...)))
			if s.recorder == frameRecorder && x.step != "portless" {
				// Note which end is the server, because the ports do not always show it.
				rs = append(rs, in(chain, ip, renewIn(s.set("served", v6), x.key, servedTimeout)))
			}
		}
	}
	return rs
}

// rates returns the rules that keep a scanner or a flood from filling the sets. They note who has exceeded a rate.
func (s recordSide) rates() (rs []Rule) {
	accept, timeout, chain := verdict(expr.VerdictAccept), datapath.RecordTimeout, s.chain("rate")
	for _, v6 := range families {
		ip, container := s.isFamily(v6), s.container(v6)
		limit := func(rateSet, overSet string, key []source, rate uint64, burst uint32) Rule {
			return in(chain, ip, renewIn(rateSet, key, timeout, overRate(rate, burst)), addTo(overSet, key, timeout), accept)
		}
		if s.toContainer {
			rs = append(rs,
				limit(s.set("client_rate", v6), s.set("client_over", v6), s.key(saddr(v6)), clientRate, clientBurst),
				limit(s.containerSet("server_rate", v6), s.containerSet("server_over", v6), container, serverRate, serverBurst))
		} else {
			rs = append(rs, limit(s.containerSet("container_rate", v6), s.containerSet("container_over", v6), container, clientRate, clientBurst))
		}
	}
	return rs
}
