//go:build e2e

package e2e

import (
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are addresses in net1: that of db, and one that no container was given.
const dbAddress, forgedAddress = "10.201.0.9", "10.201.0.77"

var startsUncheckedShop = inOrder(shell("network shop -o antispoof=false --subnet "+net1), shopPredatesAntispoofing,
	shell("start db --network shop --ip "+dbAddress+"; start web --network shop"))

// redTenant has the keys of a tenant's network in Compose.
const redTenant = "driver: weft:latest, ipam: {driver: weft:latest, options: {tenant: red}}"

var networkOptionCases = []remedyCase{
	{
		finding: "sender-unchecked", when: "and closed",
		setUp: startsUncheckedShop,
		says:  []string{"unless one of them routes"},
		types: []string{"weft network antispoof shop on"},
		check: inOrder(webSendsFrom(forgedAddress, dbAddress), doctorReports("sender-refused"), shell("weft explain web db:80")),
	},
	{
		finding: "sender-unchecked", when: "and left open",
		setUp: startsUncheckedShop,
		says:  []string{"to go on allowing forged addresses"},
		types: []string{"weft network antispoof shop off"},
		check: inOrder(webSendsFrom(forgedAddress, dbAddress), shell("docker exec web ping -c1 -W100 -I "+forgedAddress+" "+dbAddress)),
	},
	{
		finding: "move-unfinished", when: "after an update",
		setUp: shell(publishedWeb),
		fault: killedWithoutNetwork("network update shop -y -o mtu=1400"),
		types: []string{"weft network update shop"},
		check: inOrder(webIsOpen, prints("docker exec web ip link show eth0", "mtu 1400")),
	},
	{
		finding: "move-unfinished", when: "and taken back",
		setUp: shell("docker network create proxy; start web --network proxy -p 8080:80"),
		fault: killedWithoutNetwork("migrate --network proxy -y"),
		says:  []string{"weft migrate --network proxy", "to go back"},
		types: []string{"weft migrate --network proxy --undo"},
		check: inOrder(webIsOpen, prints("docker network inspect -f {{.Driver}} proxy", "bridge")),
	},
	{
		finding: "engine-egress", when: "in Compose",
		setUp: inOrder(needsCompose1, composeUp("{"+redTenant+", driver_opts: {deny: web -> db, egress: engine}}")),
		says:  []string{"`internal: true`", "without the option egress", "recreating deletes"},
		first: composeEdit("{" + redTenant + ", driver_opts: {deny: web -> db}, internal: true}"),
		types: []string{"cd "},
		check: shell(`test -z "$(docker exec web ip route | grep default)"`),
		// No container has the groups of the rule.
		leaves: []string{"deny-unmatched"},
	},
}

// shopPredatesAntispoofing gives a network the state that an update hands over from one of an early release.
func shopPredatesAntispoofing(u *siteUser) {
	id := u.e.Must(u.t, "network", "inspect", "-f", "{{.Id}}", "shop")
	request := handover.ImportRequest{Network: id, State: handover.State{Unchecked: true}}
	if err := admin.Post(u.t.Context(), u.e.File(u.e.State(u.t), "admin.sock"), admin.PathImport, request, new(struct{})); err != nil {
		u.t.Fatal(err)
	}
}

// webSendsFrom gives web an address behind weft's back, and sends a ping from it, which need not be answered.
func webSendsFrom(address, to string) step {
	return shell("nsenter -n -t $(docker inspect -f {{.State.Pid}} web) ip address add " + address + "/24 dev eth0\n" +
		"docker exec web ping -c1 -W1 -I " + address + " " + to + " || true")
}

func doctorReports(code string) step {
	return func(u *siteUser) {
		waittest.For(u.t, "doctor reports "+code, func() error {
			_, err := u.remedyOf(code)
			return err
		})
	}
}

// killedWithoutNetwork runs a command of weft that replaces a network, and kills it when it has removed the old one.
func killedWithoutNetwork(command string) step {
	const afterRemoval = 2
	return func(u *siteUser) {
		sharedHost{u.project()}.killedAfter(u.t, afterRemoval).weft(u.t, command, "killed")
	}
}
