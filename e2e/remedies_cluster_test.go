//go:build e2e

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

var clusterRemedies = []remedySite{
	{name: "cluster", start: twoHostSite, cases: twoHostCases},
	{name: "swarm", start: swarmNodeSite, cases: swarmNodeCases},
}

var twoHostCases = []remedyCase{
	{
		finding: "host-alone",
		setUp:   startOnOverlay, fault: shell("weft set JOIN="),
		says:  []string{"on another one: weft cluster token", "here"},
		first: fetchToken, types: []string{"weft cluster join"}, fills: tokenFromFile,
		check: overlayCarries, undo: joinSecondHost,
	},
	{
		finding: "host-unreachable", when: "without a token",
		setUp: startOnOverlay, fault: shell("weft set JOIN="),
		first: fetchToken, types: []string{"weft cluster join"}, fills: tokenFromFile,
		check: overlayCarries, undo: joinSecondHost,
	},
	{
		finding: "port-closed", when: "with a disabled plugin",
		setUp: startOnOverlay, fault: onSecondHost("docker plugin disable -f weft"),
		says:  []string{"there"},
		first: moveToHost(1), types: []string{"docker plugin enable"},
		check: inOrder(moveToHost(0), overlayCarries),
	},
	{
		finding: "host-forgotten",
		setUp:   startOnOverlay, fault: forgetFirstHost,
		says:  []string{"first remove"},
		first: toolsSayForgotten, types: []string{"weft cluster join --again"},
		check: overlayCarries,
	},
	{
		finding: "host-forgotten", when: "with a token",
		setUp: startOnOverlay, fault: forgetFirstHost,
		first: inOrder(joinSecondHost, overlayCarries), types: []string{"weft cluster join --again"},
	},
	{
		finding: "host-id-duplicate",
		fault:   cloneSecondHost,
		says:    []string{"on the copy"},
		types:   []string{"weft cluster new-id", "weft set --restart"},
		check:   inOrder(awaitOriginalWithoutDuplicate, startOnOverlay),
	},
	{ // This case is the last, because it ends the cluster.
		finding: "port-closed", when: "for good",
		setUp: startOnOverlay, fault: onSecondHost("iptables -I INPUT -i lan0 -j DROP"),
		says:  []string{"open TCP and UDP 7947", "if it will not return"},
		types: []string{"weft cluster forget host2"},
		undo:  onSecondHost("iptables -D INPUT -i lan0 -j DROP"),
	},
}

// twoHostSite has two hosts, of which the first has joined the second with its token.
func twoHostSite(t *testing.T) site {
	t.Helper()
	s := site{hosts: harness.NewMembers(t, 2)}
	for _, e := range s.hosts {
		e.InstallPlugin(t, "UNDERLAY=lan0")
		e.WaitPlugin(t)
	}
	joinSecondHost(newSiteUser(t, s))
	return s
}

func joinSecondHost(u *siteUser) {
	fetchToken(u)
	u.runs("weft cluster join <token")
}

// fetchToken saves the second host's token in a file of the first, for tokenFromFile.
func fetchToken(u *siteUser) {
	u.project().write(u.t, "token", u.at(1).runs("weft cluster token 2>/dev/null"))
}

var tokenFromFile = []string{"TOKEN", `"$(cat token)"`}

func onSecondHost(script string) step {
	return func(u *siteUser) { u.at(1).runs(script) }
}

// moveToHost lets the user go on at another host.
func moveToHost(host int) step {
	return func(u *siteUser) { u.e = u.hosts[host] }
}

// startOnOverlay starts web on the first host, and db on the second.
func startOnOverlay(u *siteUser) {
	for i, name := range []string{"web", "db"} {
		awaitOverlay(u.t, u.hosts[i], "blue")
		u.at(i).runs("start " + name + " --network blue")
	}
	overlayCarries(u)
}

func overlayCarries(u *siteUser) {
	u.hosts[0].Dials(u.t, "web", u.hosts[1].Address(u.t, "db", "blue"), "db")
	wantNoWarningOfDoctor(u.t, u.hosts...)
}

// forgetFirstHost has the second host forget the first, whose plugin is off meanwhile.
func forgetFirstHost(u *siteUser) {
	u.runs("docker plugin disable -f weft")
	u.hosts[1].AwaitPeerState(u.t, "host1", "unreachable")
	u.at(1).runs("weft cluster forget host1")
	u.runs("docker plugin enable weft")
}

// toolsSayForgotten checks that doctor lists the first host's container, and that explain names the cause.
func toolsSayForgotten(u *siteUser) {
	u.runs("weft doctor | grep 'on overlay networks: container web'")
	u.runs("weft explain web " + u.hosts[1].Address(u.t, "db", "blue") + ":80 | grep 'has forgotten this host'")
}

// cloneSecondHost makes the first host a clone that weft cannot recognize, as neither host has a board.
func cloneSecondHost(u *siteUser) {
	records, state := filepath.Join(u.hosts[1].State(u.t), "weft.db"), u.e.State(u.t)
	u.runs("weft cluster leave") // Otherwise, the second host would miss the first one's ID.
	u.e.Stop(u.t)
	u.e.Boot(u.t, func() { u.e.Net(u.t, "cp", records, state) })
	u.e.WaitPlugin(u.t)
	fetchToken(u)
	u.runs(`weft set "$(cat token)"`)
}

// awaitOriginalWithoutDuplicate waits until the second host has noticed that the clone with its ID is gone. Until then,
// it gives no addresses to other hosts.
func awaitOriginalWithoutDuplicate(u *siteUser) {
	waittest.For(u.t, "doctor is content on the original", func() error {
		return u.at(1).doctorIsContent("host-id-duplicate", nil)
	})
}

// choosePassword gives a command the password on its standard input.
var choosePassword = []string{"weft set SECRET=-", "echo '" + harness.Secret + "' | weft set SECRET=-"}

const socketRisk = "whoever controls the plugin then controls the host"

var swarmNodeCases = []remedyCase{
	{
		finding: "service-unserved", when: "without the socket",
		fault: startServiceWithAddress,
		says:  []string{"dnsrr web", "restarts the tasks", socketRisk},
		types: []string{"docker service update"},
		check: serviceAnswers, undo: removeService,
	},
	{
		finding: "service-unserved", when: "with the socket",
		fault: startServiceWithAddress,
		types: []string{"weft set engine.source="},
		check: serviceAnswers, undo: inOrder(removeService, takeSocketAway),
	},
	{
		finding: "tasks-unserved",
		fault:   startServiceWithAddress,
		says:    []string{"dnsrr web", socketRisk},
		types:   []string{"weft set engine.source="},
		check:   serviceAnswers, undo: inOrder(removeService, takeSocketAway),
	},
	{
		finding: "socket-missing",
		says:    []string{"dnsrr", socketRisk},
		types:   []string{"weft set engine.source="},
		undo:    takeSocketAway,
	},
	{
		finding: "tasks-refused",
		fault: func(u *siteUser) {
			u.runs(createSwarmNetwork)
			u.e.GlobalService(u.t, "web", "name=green,driver-opt=afinity=source")
		},
		first: shell("docker service update --detach --network-rm green --network-add green web"),
		types: []string{"docker service ps --no-trunc web"},
		check: serviceAnswers, undo: removeService,
	},
	{
		finding: "key-exposed",
		fault:   createEncryptedNetworkOfEarlierRelease,
		says:    []string{"on all nodes"},
		types:   []string{"weft set SECRET="}, fills: choosePassword,
		undo: inOrder(removeGreen, shell("weft set SECRET= --plugin weft-swarm")),
	},
	{
		finding: "password-missing",
		setUp:   wantRefusalOfPeersWithoutSecret,
		fault:   shell("docker plugin disable -f weft && docker plugin set weft PEERS=" + harness.UnderlayAddr(1) + " SECRET= && docker plugin enable weft"),
		says:    []string{"on all hosts"},
		types:   []string{"weft set SECRET="}, fills: choosePassword,
		undo: shell("weft set PEERS= --plugin weft"),
	},
	{
		finding: "spare-keys", when: "beside another plugin",
		fault: shell("echo 'a new password' | weft secret add --instance weft"),
		says:  []string{"revoke all other passwords and tokens"},
		types: []string{"weft secret prune"},
	},
}

// swarmNodeSite is a swarm of one node. Its plugin lacks Docker's socket, and runs beside the ordinary one.
func swarmNodeSite(t *testing.T) site {
	t.Helper()
	s := site{hosts: harness.NewMembers(t, 1)}
	e := s.hosts[0]
	e.InstallPlugin(t, "UNDERLAY=lan0", "SECRET="+harness.Secret)
	e.WaitPlugin(t)
	e.Plugin = "weft-swarm"
	e.InstallPlugin(t, "SCOPE=global")
	e.InitSwarm(t)
	return s
}

const createSwarmNetwork = "docker network create -d weft-swarm:latest --attachable green"

// createEncryptedNetworkOfEarlierRelease creates a network with the option that a leader without SECRET has given it.
func createEncryptedNetworkOfEarlierRelease(u *siteUser) {
	u.runs("docker network create -d weft-swarm:latest -o encrypted=ipsec -o weft.join=" + strings.Repeat("5a", 32) + "@ green")
}

func wantRefusalOfPeersWithoutSecret(u *siteUser) {
	if out, err := u.tries("weft set PEERS=192.0.2.2 SECRET= --plugin weft"); err == nil || !strings.Contains(out, "PEERS needs SECRET") {
		u.t.Errorf("weft set with PEERS alone: %v\n%s", err, out)
	}
}

func removeGreen(u *siteUser) { removeSoon(u.t, u.e, "green") }

func startServiceWithAddress(u *siteUser) {
	u.runs(createSwarmNetwork)
	u.e.GlobalService(u.t, "web", "green", "--endpoint-mode", "vip")
}

func serviceAnswers(u *siteUser) {
	u.e.Finds(u.t, u.hosts.Tasks(u.t, "web", "green")[0].Container, "web")
}

func removeService(u *siteUser) {
	u.runs("docker service rm web")
	waittest.Until(u.t, "the tasks are removed", func() bool { return u.runs("docker ps -aq") == "" })
	removeSoon(u.t, u.e, "green")
}

func takeSocketAway(u *siteUser) {
	u.runs("weft set engine.source= --plugin weft-swarm")
}
