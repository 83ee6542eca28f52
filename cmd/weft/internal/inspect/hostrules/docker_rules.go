package hostrules

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/iptrule"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// These match the iptables rules that Docker writes. A chain of Docker's proves nothing, because administrators add
// their rules there too.
//
// Upstream: Docker 29.10.2: daemon/libnetwork/drivers/bridge/internal/iptabler; seen on Docker 20.10.24.
var (
	// dockersGeneralRule matches those that need not name one of Docker's bridges.
	dockersGeneralRule = anyRule(
		`(FORWARD|DOCKER-FORWARD) -j DOCKER-(BRIDGE|CT|FORWARD|INGRESS|INTERNAL|ISOLATION-STAGE-1|USER)`,
		`(PREROUTING|OUTPUT) (! -d \S+ )?-m addrtype --dst-type LOCAL -j DOCKER(-INGRESS)?`,
		`DOCKER-ISOLATION\S* -j RETURN`,
		`DOCKER-INGRESS (-j RETURN|-p \w+ -m \w+ --[sd]port \d+ (-m \w+ --\w+ RELATED,ESTABLISHED )?-j (ACCEPT|DNAT .*))`,
		`DOCKER -d 127.0.0.0/8 -i loopback0 -j RETURN`,
		`POSTROUTING -s \S+/(32|128) -d \S+/(32|128) -p .* -j MASQUERADE`,
	)
	// dockersBridgeRule matches those that do.
	dockersBridgeRule = anyRule(
		`DOCKER (-d \S+ )?! -i \S+ -o \S+ (-p \w+ -m \w+ --dport \d+ )?-j ACCEPT`,
		`DOCKER ! -i \S+ -o \S+ -j DROP`,
		`DOCKER -o \S+ -p (icmp|ipv6-icmp) -j ACCEPT`,
		`DOCKER -d \S+ -i \S+ -o \S+ -p \w+ -m \w+ --dport \d+ -m conntrack ! --ctorigdst \S+ -j ACCEPT`,
		`DOCKER -i \S+ -o \S+ -p ipv6-icmp -m icmp6 --icmpv6-type 13[56] -j ACCEPT`,
		`DOCKER -i \S+ -j RETURN`,
		`DOCKER (! -s fe80::/10 )?(-d \S+ )?(! -s fe80::/10 )?! -i \S+ -p \w+ -m \w+ --dport \d+ -j DNAT --to-destination \S+`,
		`(FORWARD|DOCKER-BRIDGE) -o \S+ -j DOCKER`,
		`(FORWARD|DOCKER-CT|DOCKER-ISOLATION\S*) -[io] \S+ -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`,
		`(FORWARD|DOCKER-FORWARD) -i \S+ (! )?-o \S+ -j ACCEPT`,
		`DOCKER-FORWARD -i \S+ -j ACCEPT`,
		`DOCKER-(INTERNAL|ISOLATION\S*) ! -[sd] \S+( (! )?-[io] \S+)+ -j DROP`,
		`DOCKER-ISOLATION\S* (-i \S+ ! -o \S+ -j DOCKER-ISOLATION-STAGE-2|-o \S+ -j RETURN)`,
		`DOCKER-ISOLATION-STAGE-2 -o \S+ -j DROP`,
		`POSTROUTING (-s \S+ ! -o \S+|-o \S+ -m addrtype --src-type LOCAL) -j (MASQUERADE|SNAT --to-source \S+)`,
	)
	// dockersRawRule matches those that keep other hosts from a container's own address.
	dockersRawRule = anyRule(
		`PREROUTING -d \S+/(32|128) ! -i [^ +]+ (-p \w+ -m \w+ --dport \d+ )?-j DROP`,
		`PREROUTING -d \S+/(32|128) -i [^ +]+ -j ACCEPT`,
	)
	// hairpinPort matches a published port with userland-proxy=false. Otherwise, the rule names the bridge.
	hairpinPort = anyRule(`DOCKER (! -s fe80::/10 )?(-d \S+ )?(! -s fe80::/10 )?-p \w+ -m \w+ --dport \d+ -j DNAT --to-destination \S+`)
	// dropBetween matches the rule for enable_icc=false, if both interfaces are the same.
	dropBetween = lazyregexp.New(`^-A (?:DOCKER-)?FORWARD -i ([^ +]+) -o (\S+) -j DROP$`)

	// usualBridgeName matches the names that Docker chooses.
	usualBridgeName = lazyregexp.New(`^(docker0|docker_gwbridge|br-[0-9a-f]{12})$`)
	// bridgeInRule finds the name of any bridge of Docker's, also that of an internal network.
	bridgeInRule = lazyregexp.New(`(?m)^-A (?:\S+ -o ([^ +]+) -j DOCKER|DOCKER-(?:INTERNAL|ISOLATION-STAGE-1) ! -s \S+ .*-o ([^ +]+) -j DROP)$`)
)

func anyRule(patterns ...string) lazyregexp.Regexp {
	return lazyregexp.New(`^-A (` + strings.Join(patterns, "|") + `)$`)
}

// DockerRules tells Docker's rules in iptables from others.
type DockerRules struct {
	bridges []string
	hairpin bool // whether Docker has userland-proxy=false
}

// Learn reads the output of iptables-save.
func (d *DockerRules) Learn(saved string) {
	for _, found := range bridgeInRule().FindAllStringSubmatch(saved, -1) {
		d.bridges = append(d.bridges, found[1]+found[2])
	}
	d.hairpin = d.hairpin || strings.Contains(saved, "\n-A OUTPUT -m addrtype --dst-type LOCAL -j DOCKER\n")
}

// HasBridge reports whether an interface is a bridge of Docker's.
func (d *DockerRules) HasBridge(name string) bool {
	return usualBridgeName().MatchString(name) || slices.Contains(d.bridges, name)
}

// Owns reports whether a line of iptables-save is a rule that Docker writes into that table.
func (d *DockerRules) Owns(table, line string) bool {
	if table == "raw" {
		return dockersRawRule().MatchString(line)
	}
	if between := dropBetween().FindStringSubmatch(line); between != nil {
		return between[1] == between[2]
	}
	if dockersGeneralRule().MatchString(line) || d.hairpin && hairpinPort().MatchString(line) {
		return true
	}
	if !dockersBridgeRule().MatchString(line) {
		return false
	}
	namesOtherInterface := func(o iptrule.Option) bool { return (o.Flag == "-i" || o.Flag == "-o") && !d.HasBridge(o.Value()) }
	return !slices.ContainsFunc(iptrule.Parse(line), namesOtherInterface)
}

// Copies finds the copies of Docker's rules in one listing. Docker writes and deletes each rule once, so a copy stays.
type Copies map[[2]string]bool

// IsCopy reports whether it was asked about the same line of a table before.
func (seen Copies) IsCopy(table, line string) bool {
	key := [2]string{table, line}
	isCopy := seen[key]
	seen[key] = true
	return isCopy
}
