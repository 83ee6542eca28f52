package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// checkFirewall checks that no nftables chain dropped the packet or, if back is set, the reply.
func (w *pathCheck) checkFirewall(back bool) {
	if w.Trace != "" && !back {
		w.pass("host", "no trace: %s", w.Trace)
	}
	for _, at := range []Where{AtFrom, AtHost, AtTo} {
		for _, s := range w.Seen[at] {
			if s.Dropped && s.Back == back {
				w.explainDrop(at, s)
				return
			}
		}
	}
	if w.Outcome == nettrace.Answered && w.Trace == "" && back {
		w.pass("host", "no rule of nftables or iptables dropped the probe or its answer")
	}
}

// explainDrop records which program dropped a packet and, if it was weft, why.
func (w *pathCheck) explainDrop(at Where, s nettrace.Seen) {
	where, what := "host", "the packet"
	if s.Back {
		what = "the answer"
	}
	if side, ok := map[Where]Side{AtFrom: w.From, AtTo: w.To}[at]; ok {
		where = side.Name
	}
	if at == AtHost && slices.Contains([]string{"inet", "bridge"}, s.Family) && (s.Table == "weft" || strings.HasPrefix(s.Table, "weft_")) {
		w.block(where, w.weftDropCause(s))
		return
	}
	owner, do := ownerOf(s)
	if at == AtHost {
		do = cmp.Or(w.allowCommand(owner, s), w.withCure(owner, s, do))
	}
	in := ""
	if where != "host" {
		in = " in " + where
		do = fmt.Sprintf("nsenter -n -t $(docker inspect -f '{{.State.Pid}}' %s) %s", where, do)
	}
	place := placeOf(s)
	why := fmt.Sprintf("%s is dropped%s by %s, not by weft: %s", what, in, owner, place)
	if owner == s.Chain || owner == "table "+s.Table {
		why = fmt.Sprintf("%s is dropped%s by %s, not by weft", what, in, place)
	}
	w.block(where, w.withHostFirewallRule(at, s, cause{Filtered, owner, why, do}))
}

// placeOf names the rule that dropped a packet.
func placeOf(s nettrace.Seen) string {
	rule := "a rule in"
	switch {
	case s.Rule == 0:
		rule = "the policy of"
	case s.Rule > 0:
		rule = fmt.Sprintf("rule %d of", s.Rule)
	}
	return fmt.Sprintf("%s chain %s in table %s %s", rule, s.Chain, s.Family, s.Table)
}

// weftDropCause returns why one of weft's own chains dropped a packet.
func (w *pathCheck) weftDropCause(s nettrace.Seen) cause {
	from, _ := w.From.endpoint()
	to, _ := w.To.endpoint()
	for _, e := range []engine.Endpoint{to, from} {
		if n, ok := w.network(e.Network); ok && n.Internal && s.Chain == "forward" {
			return w.internalDropCause(e)
		}
	}
	by, _ := w.egressAllowlist()
	chain := strings.TrimRight(s.Chain, "46")  // some chains exist once per IP family
	chain = strings.TrimSuffix(chain, "_twin") // or once more for networks that overlap
	if c, ok := w.sharedPolicyCause(chain); ok {
		return c
	}
	switch {
	case by != "" && slices.Contains([]string{"confined_nat", "confined_input", "stateless", "resolve"}, chain):
		return w.egressRefused()
	case chain == "asked_by" || chain == "reverse_path": // their only drop is the reverse path check of mode routed
		return w.routedDropCause()
	case slices.Contains(policyChains, chain):
		// Chains whose names end in "asks" or "answered" enforce the sender's policy. All other chains enforce the
		// receiver's.
		receiver := cmp.Or(to.NetworkName, w.publishingNetwork())
		name := cmp.Or(receiver, from.NetworkName)
		if strings.HasSuffix(chain, "asks") || strings.HasSuffix(chain, "answered") {
			name = cmp.Or(from.NetworkName, receiver)
		}
		return w.policyCause(name)
	case s.Chain == "to_bridge" && from.Network == to.Network:
		return w.containersApartCause()
	case s.Chain == "to_bridge" && from.Network != "":
		return cause{NetworksApart, to.NetworkName, fmt.Sprintf("weft keeps networks %s and %s apart", from.NetworkName, to.NetworkName),
			w.joinAdvice() + "; or " + publishAdvice}
	case s.Chain == "to_bridge" && w.routedMode(w.To):
		return w.routedDropCause()
	case s.Chain == "diverted_input" || s.Chain == "diverted_forward":
		if c, ok := w.closedByGateway(EgressRefused); ok {
			return c
		}
		return cause{EgressRefused, from.NetworkName,
			fmt.Sprintf("network %s leaves only through a container, and this host is closed to it", from.NetworkName),
			w.joinAdvice()}
	case s.Chain == "to_ports_only" || s.Chain == "ports_only_sockets":
		e := to
		if s.Back {
			e = from
		}
		return cause{NoHostAccess, e.NetworkName, fmt.Sprintf("network %s has no host access", e.NetworkName), w.hostAccessAdvice(e)}
	case s.Chain == "guard":
		return cause{Filtered, "weft", "weft switched forwarding on, and forwards only for containers", w.guardRemedy()}
	}
	return cause{Filtered, "weft", fmt.Sprintf("weft drops it in its chain %s", s.Chain), fmt.Sprintf("nft list chain %s %s %s", s.Family, s.Table, s.Chain)}
}

// publishingNetwork returns the name of the network behind the receiver's published port, or "".
func (w *pathCheck) publishingNetwork() string {
	target, _ := w.publishedTarget()
	for _, n := range w.Networks {
		if slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(target.Addr()) }) {
			return hoststatus.Title(n)
		}
	}
	return ""
}

// policyChains lists the chains that enforce policies, without their suffix for the IP family.
var policyChains = []string{
	"into_network", "out_of_network", "to_host", "from_host", "asked", "answers", "asks", "answered",
	"to_container", "frame_into", "frame_out_of", "frame_fragment",
	"frame_asked", "frame_answers", "frame_asks", "frame_answered",
	"answer_into", "answer_out_of", "link_local",
}

// policyTestCommand returns the command that shows the deciding rule.
func (w *pathCheck) policyTestCommand() string {
	to, port := w.To.Name, w.Port
	if w.site() {
		to = w.To.Addr.String() // policy rules do not match DNS names
	}
	if b, ok := w.publishedTarget(); ok {
		to, port = b.Addr().String(), b.Port() // policy rules match the container's port, not the published one
	}
	command := fmt.Sprintf("weft policy test %s %s", w.From.Name, to)
	if port != 0 {
		command += fmt.Sprintf(" %s %d", w.proto(), port)
	}
	return command
}

// internalDropCause returns the cause of a drop at the edge of an endpoint's internal network.
func (w *pathCheck) internalDropCause(e engine.Endpoint) cause {
	c := cause{code: InternalNetwork, culprit: e.NetworkName, why: fmt.Sprintf("network %s is internal: weft lets nothing in or out", e.NetworkName)}
	if w.From.Kind == Container {
		c.do = w.letOutAdvice()
		return c
	}
	c.do = fmt.Sprintf("run a proxy on network %s and a second one, and publish its port, which opens it to the LAN; "+
		"%s itself would get a way out with a second network", e.NetworkName, w.To.Name)
	return c
}

// owners identifies programs by the prefixes of their chains and tables.
var owners = []struct{ prefix, name, do string }{
	{"ufw", "ufw", "ufw status verbose"},
	{"firewalld", "firewalld", "firewall-cmd --list-all-zones"},
	{"DOCKER-USER", "DOCKER-USER", "iptables -vnL DOCKER-USER --line-numbers"},
	{"DOCKER", "Docker", "iptables -vnL --line-numbers"},
	{"docker", "Docker", "nft list ruleset"},
	{"KUBE-", "Kubernetes", "iptables -vnL --line-numbers"},
	{"cali-", "Calico", "iptables -vnL --line-numbers"},
	{"CNI-", "a CNI plugin", "iptables -vnL --line-numbers"},
	{"LIBVIRT_", "libvirt", "iptables -vnL --line-numbers"},
	{"f2b", "fail2ban", "fail2ban-client status"},
}

// ownerOf names the program that made a chain, and the command that shows its rules.
func ownerOf(s nettrace.Seen) (name, do string) {
	if s.UFW && s.Rule == 0 { // ufw's default is the policy of a built-in chain
		return "ufw", "ufw status verbose"
	}
	for _, o := range owners {
		if strings.HasPrefix(s.Chain, o.prefix) || strings.HasPrefix(s.Table, o.prefix) {
			return o.name, o.do
		}
	}
	do = fmt.Sprintf("nft -a list chain %s %s %s", s.Family, s.Table, s.Chain)
	if isIPtables(s) {
		do = iptablesFor(s) + " -vnL " + s.Chain + " --line-numbers"
	}
	if s.Table == "filter" && (s.Family == "ip" || s.Family == "ip6") {
		return "iptables", do
	}
	return "table " + s.Table, do
}
