//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The packets of these paths are in TestWhatIsClosedStaysClosed. The tests here are about what a user reads and types.

const publishedAtHost = harness.Host4 + ":8080"

func TestGroupThatLacksRuleIsToldHowToCloseItsDNS(t *testing.T) {
	t.Parallel()
	u := newSiteUser(t, oneHostSite(t))
	onlySinceDocker(28, "query from the container")(u)
	const present, closing = "allow web -> internet", "deny db -> lan,internet"
	u.runs("network shop -o allow='web -> internet'; start db --network name=shop,driver-opt=group=db; start web --network name=shop,driver-opt=group=web")
	prints("weft policy show shop", "DNS queries leave through Docker's resolver from db", closing)(u)
	prints("weft policy test db lan udp 53", "allowed by Docker's resolver", closing)(u)

	prints("echo '"+present+"; "+closing+"' | weft policy set shop -", "still leave", "`docker restart db`")(u)
	prints("weft policy test db lan udp 53", "allowed", "restart db")(u)
	prints("docker restart db; weft policy test db lan udp 53", "refused by "+closing)(u)
	prints("echo '"+present+"' | weft policy set shop -", "get a default route", "`docker restart db`")(u)
}

func TestTryWarnsOfCallsToPublishedPortsThatLoseTheirRoute(t *testing.T) {
	t.Parallel()
	u := newSiteUser(t, oneHostSite(t))
	u.runs("network shop; start proxy --network shop -p 8080:80; start app --network shop; weft connections shop --record 1h")
	u.runs("docker exec app /probe dial -wait " + harness.Patience() + " tcp " + publishedAtHost)
	u.awaitsOutput("weft connections shop", "app", "proxy")
	const sealed = "echo 'policy=closed; egress_policy=none; allow * -> * tcp 80' | "
	prints(sealed+"weft policy try shop -", "calls to published ports", "will fail for app")(u)
	u.runs(sealed + "weft policy set shop -; docker restart app")
	prints("weft policy test app "+harness.Host4+" tcp 8080", "refused by the lack of a default route")(u)
}

func TestDroppingRuleOpensNoPortOfAnotherNetwork(t *testing.T) {
	t.Parallel()
	u := newSiteUser(t, oneHostSite(t))
	u.runs(`network proxy; network shop; echo 'policy=closed; allow host -> web tcp 80' | weft policy set shop -
		docker run -d --name web --hostname web --network proxy -p 8080:80 -p 8081:81 --entrypoint /probe ` + harness.Image + ` serve tcp:80 tcp:81
		docker network connect --driver-opt group=web shop web`)
	u.e.Sees(t, u.e.Machine, publishedAtHost, "web")
	lanReaches(harness.Host4+":8081", "web")(u)
	awaitClosed(t, u.e.LAN.Client, publishedAtHost)

	u.runs("network other; start guest --network other")
	prints("weft policy test guest web tcp 80", "refused")(u)
	prints("weft policy test guest host tcp 8080", "refused")(u)

	const closing, opening = "deny lan,internet -> web tcp 80", "allow lan,internet -> web tcp 80"
	prints("echo policy=closed | weft policy set shop -", "nothing was changed", "`"+closing+"`", "`"+opening+"`")(u)
	u.runs("echo 'policy=closed; " + closing + "' | weft policy set shop -; weft set --restart")
	awaitClosed(t, u.e.LAN.Client, publishedAtHost)
	u.runs("echo 'policy=closed; " + opening + "' | weft policy set shop -")
	lanReaches(publishedAtHost, harness.Client4)(u)

	u.runs("echo 'policy=closed; allow host -> * tcp 80' | weft policy set proxy -")
	awaitClosed(t, u.e.LAN.Client, publishedAtHost)
	prints("echo policy=closed | weft policy set proxy -", "would follow the network shop and open")(u)
}

func TestNewNetworkRefusesContainerThatDenyRuleWouldMiss(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	u := newSiteUser(t, oneHostSite(t))
	u.runs("network home -o deny='cam -> internet'")
	prints("start cam --network home", "`deny cam -> internet` would not apply", "group: cam", "group: none")(u)
	u.runs("docker rm cam; start cam --network name=home,driver-opt=group=none")
	if err := u.doctorIsContent("deny-misses-container", []string{"deny-unmatched"}); err != nil {
		t.Error(err)
	}
	u.runs("docker rm -f cam; start cam --network name=home,driver-opt=group=cam")
	prints("weft policy test cam internet tcp 443", "refused")(u)
}

func TestHostBindingSettingAppliesToOverlay(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "UNDERLAY=lan0", "HOST_BINDING=127.0.0.1")
	e.WeftNetwork(t, "blue", "-o", "mode=overlay", "-o", "egress=driver", "--subnet", harness.Blue4)
	e.Run(t, "web", "--network", "blue", "-p", "8080:80", "-p", "0.0.0.0:8081:80")
	e.Sees(t, e.Machine, "127.0.0.1:8080", "web")
	e.Sees(t, e.LAN.Client, harness.Host4+":8081", "web")
	if out, _ := harness.Output(e.LAN.Client.InNet(harness.Suite.Probe, "dial", "tcp", publishedAtHost)); strings.Contains(out, "web") {
		t.Errorf("the LAN reaches the port: %s", out)
	}
}

func TestInternalLANNetworkAsksLinkForIPv6Router(t *testing.T) {
	t.Parallel()
	u := newSiteUser(t, oneHostSite(t))
	u.e.Net(t, "sysctl", "-qw", "net.ipv6.conf.lan0.accept_ra=0")
	const create = "network iot --internal --subnet 10.70.0.0/24 --ipv6 --subnet fd00:70::/64 -o mode=macvlan -o parent=lan0"
	u.runs(create + "; docker network rm iot")

	router := u.e.LAN.Client
	router.Net(t, "ip", "addr", "add", "fd00:71::1/64", "dev", "lan0", "nodad")
	serveDNS(t, router, harness.NameServer, "--interface=lan0", "--enable-ra", "--dhcp-range=fd00:71::,ra-only", "--leasefile-ro")
	waittest.For(t, "the network is refused", func() error {
		if out, _ := u.tries(create + "; docker network rm iot"); !strings.Contains(out, "in spite of --internal") {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
}

func TestEgressAllowAnswersSRVAndTXTQueriesOfListedNames(t *testing.T) {
	t.Parallel()
	u := newSiteUser(t, oneHostSite(t))
	siteDNS(t, u.e, "--srv-host=_mongodb._tcp.db.site.test,shard.db.site.test,27017", "--txt-record=db.site.test,replicaSet=one",
		"--txt-record=other.site.test,unlisted")
	u.runs("network sandbox --subnet 10.61.0.0/24 -o egress_allow=db.site.test; start app --network sandbox")
	const lookUp = "docker exec app busybox nslookup -type=%s %s 10.61.0.1"
	u.awaitsOutput(fmt.Sprintf(lookUp, "srv", "_mongodb._tcp.db.site.test"), "27017 shard.db.site.test")
	u.awaitsOutput(fmt.Sprintf(lookUp, "txt", "db.site.test"), "replicaSet=one")
	if out, _ := u.tries(fmt.Sprintf(lookUp, "txt", "other.site.test")); strings.Contains(out, "unlisted") {
		t.Errorf("a name that is not listed: %s", out)
	}
	u.awaitsOutput("weft status --json", `"other.site.test"`)
}

// TestReloadOfNftablesOpensNothing runs the script of the drop-in while a container pings another under policy=closed.
func TestReloadOfNftablesOpensNothing(t *testing.T) {
	t.Parallel()
	u := newSiteUser(t, oneHostSite(t))
	u.runs("network shop -o policy=closed; start db --network shop; start web --network shop")
	onlySinceDocker(29, "come with nft 1.0 in these tests, which cannot load what it lists")(u)
	script, err := os.ReadFile("../cmd/weft/internal/manage/install/units/nftables-weft-reload.sh")
	if err != nil {
		t.Fatal(err)
	}
	u.project().write(t, "reload.sh", string(script))
	reload := func(nft, table string) {
		u.project().write(t, "nftables.conf", "flush ruleset\ntable inet "+table+" { }\n")
		u.runs(`echo "ExecReload=` + nft + ` -f $PWD/nftables.conf" >unit; sh reload.sh missing unit; nft list table inet ` + table)
	}

	u.runs("docker exec -d web busybox ping -q -i 0.002 -w 600 " + u.e.Address(t, "db", "shop"))
	icmpOf := func(container, counter string) string {
		return u.runs("nsenter -n -t $(docker inspect -f {{.State.Pid}} " + container + ") nstat -asz " + counter + " | awk '/Icmp/ { print $2 }'")
	}
	waittest.Until(t, "web pings", func() bool { return strings.TrimSpace(icmpOf("web", "IcmpOutEchos")) != "0" })
	for i := range 5 {
		reload("$(command -v nft)", fmt.Sprint("owner", i))
	}
	if got := strings.TrimSpace(icmpOf("db", "IcmpInEchos")); got != "0" {
		t.Errorf("%s pings have passed", got)
	}

	u.project().write(t, "nftables.conf", "flush ruleset bridge\n")
	u.runs(`sh reload.sh unit; nft list table inet owner4`) // A flush of one family leaves the others.

	// Some versions of nft cannot load what they list.
	for _, line := range []string{"restored: ", "repaired: "} {
		u.e.Allow(line, 0, 1000, "the reload deletes weft's tables")
	}
	u.project().write(t, "nft", "#!/bin/sh\n"+`[ "$2" != - ] && exec nft "$@"`)
	u.runs("chmod +x nft")
	reload("$PWD/nft", "alone")
}
