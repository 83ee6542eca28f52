//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

var containerRemedies = []remedySite{
	{name: "containers", start: homeSite, cases: slices.Concat(downContainerCases, removedNetworkCases, addressCases)},
	{name: "container options", cases: slices.Concat(projectCases, policyCases, networkOptionCases, instanceFlagCases)},
}

// homeSite has one host on a LAN with a DHCP server.
func homeSite(t *testing.T) site {
	t.Helper()
	s := oneHostSite(t)
	s.dhcp = s.hosts[0].LAN.DHCPHost(t)
	return s
}

const (
	createLeasedLAN = "weft network create lan --lan --parent lan0"
	leasedAddress   = "198.51.100.170"
)

// composeFile returns a step that writes compose.yaml. IMAGE stands for the probe, and WEFT for a network of weft's.
func composeFile(text string) step {
	words := strings.NewReplacer("IMAGE", harness.Image, "WEFT", fmt.Sprintf("driver: %[1]q, ipam: {driver: %[1]q}", harness.Driver))
	return func(u *siteUser) { u.project().write(u.t, "compose.yaml", words.Replace(text)) }
}

// prints returns a step that runs a script, whose output must have the texts in this order. The script may fail.
func prints(script string, texts ...string) step {
	return func(u *siteUser) {
		out, _ := u.tries(script)
		u.t.Logf("$ %s\n%s", script, out)
		remedyCase{says: texts}.wantWords(u.t, out)
	}
}

// lanReaches returns a step that checks that a container answers a LAN device.
func lanReaches(address, container string) step {
	return func(u *siteUser) { u.e.Sees(u.t, u.e.LAN.Client, address, container) }
}

var (
	needsNamesFromDocker = onlySinceDocker(29, "do not send the names of containers")
	needsCurrentCompose  = onlySinceDocker(29, "come with Compose 1 in these tests")
)

// withResolvConf returns a step that replaces the content of the host's resolv.conf, in the host's own mount namespace.
func withResolvConf(text string) step {
	return func(u *siteUser) {
		file := filepath.Join(u.e.Dir, "resolv.conf")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			u.t.Fatal(err)
		}
		u.runs("[ " + file + " -ef /etc/resolv.conf ] || mount --bind " + file + " /etc/resolv.conf")
	}
}

var (
	startsWithoutResolver = inOrder(onlySinceDocker(28, "fall back to public DNS servers"),
		withResolvConf(""), shell("network shop; start web --network shop"))
	resolverReturns = withResolvConf("nameserver " + harness.Client4 + "\n")
)

var downContainerCases = []remedyCase{
	{
		finding: "container-cut-off", inTestAll: true,
		setUp: shell("network shop; start web --network shop"),
		fault: func(u *siteUser) { setInterfaceDown(u.t, u.e, "web") },
		types: []string{"docker restart web"},
	},
	{
		finding: "endpoint-lost",
		setUp:   shell("network shop; start web --network shop -p 8080:80"),
		fault: func(u *siteUser) {
			u.e.Allow("repaired: ", 0, 30, "the plugin removes the rules and ports of the lost interface")
			u.runs("nsenter -n -t $(docker inspect -f {{.State.Pid}} web) ip link del eth0")
		},
		types: []string{"docker restart web"},
		check: lanReaches(harness.Host4+":8080", "web"),
	},
	{
		finding: "host-resolver-missing",
		setUp:   startsWithoutResolver,
		first:   resolverReturns,
		types:   []string{"docker restart web"},
	},
	{
		finding: "resolver-missing",
		setUp:   startsWithoutResolver,
		fault:   resolverReturns,
		types:   []string{"docker restart web"},
	},
	{
		finding: "container-detached", when: "on a network with a space in its name",
		setUp: shell("network 'my shop'; start web --network 'my shop'"),
		fault: shell("docker network disconnect 'my shop' web"),
		types: []string{"docker network connect"},
		check: inOrder(shell("weft network antispoof 'my shop' on"), prints("weft status endpoints -f 'network=my shop'", "web")),
	},
	{
		finding: "start-failed", when: "with the port of another LAN container",
		setUp:  shell(createLeasedLAN + "; start pihole --network lan -p 80:80"),
		fault:  prints("start web --network lan -p 80:80 --restart always", "a LAN container needs no -p", "choose another host port"),
		says:   []string{"without -p", "once the host's port is free"},
		first:  shell("docker rm -f pihole; start pihole --network lan"),
		types:  []string{"docker start web"},
		check:  lanReaches(harness.Host4+":80", "web"),
		leaves: unpinnedOnOlderEngines,
	},
}

const (
	pruneLAN = "docker network prune -f; " + createLeasedLAN
	// lanProject is the project of README.
	lanProject = `services:
  app: {image: IMAGE, container_name: app, restart: unless-stopped, networks: [lan, back]}
  cache: {image: IMAGE, container_name: cache, networks: [back]}
networks:
  lan: {external: true}
  back: {WEFT, internal: true}
`
)

var removedNetworkCases = []remedyCase{
	{
		finding: "start-failed", when: "after a prune",
		setUp: shell(createLeasedLAN + "; start web --restart always --network lan --network-alias www --ip " + leasedAddress),
		fault: shell("docker stop web; " + pruneLAN + "; ! docker start web"),
		types: []string{"docker network disconnect lan web && docker network connect"},
		check: inOrder(lanReaches(leasedAddress+":80", "web"), prints("docker inspect -f {{.NetworkSettings.Networks.lan.Aliases}} web", "www")),
	},
	{
		finding: "start-failed", when: "after a prune, in Compose",
		setUp: inOrder(needsCurrentCompose, composeFile(lanProject), shell(createLeasedLAN+"; docker compose up -d")),
		fault: shell("docker compose stop; " + pruneLAN + "; ! docker start app"),
		says:  []string{"except those in volumes", "up -d --force-recreate app cache"},
		types: []string{"cd "},
		check: shell("weft explain app cache:80"),
	},
	{
		finding: "container-detached", when: "after a prune, without a restart policy",
		setUp: shell("network 'my shop'; start web --network 'my shop'"),
		fault: shell("docker stop web; docker network prune -f; network 'my shop'; ! docker start web"),
		types: []string{"docker network disconnect"},
	},
}

var displacesWeb = inOrder(needsNamesFromDocker, shell(createLeasedLAN+`; start web --network lan
address=$(docker inspect -f {{.NetworkSettings.Networks.lan.IPAddress}} web)
docker stop web; start pihole --network lan --ip $address`))

var addressCases = []remedyCase{
	{
		finding: "address-displaced",
		fault:   displacesWeb,
		types:   []string{"docker start web"},
	},
	{
		finding: "address-displaced", when: "and no longer needed",
		fault: displacesWeb,
		says:  []string{"docker start web", "to delete it with its files"},
		types: []string{"docker rm web"},
	},
	{
		finding: "container-renamed",
		setUp:   inOrder(needsNamesFromDocker, shell("network shop; start web --network shop; weft publish web 8080:80")),
		fault:   shell("docker rename web www"),
		types:   []string{"weft address rename web www"},
		stopped: []string{"web"},
		check:   inOrder(shell("docker restart www"), lanReaches(harness.Host4+":8080", "web")),
	},
}

const (
	twoServices = `services:
  app: {image: IMAGE, container_name: app}
  db: {image: IMAGE, container_name: shop-db}
`
	// gatewayProject has the networks of the guide to a VPN.
	gatewayProject = `services:
  web: {image: IMAGE, container_name: web, networks: [private]}
  vpn: {image: IMAGE, container_name: vpn, networks: {private: {driver_opts: {group: vpn}}, outside: {}}}
networks:
  private: {WEFT, driver_opts: {egress: "group:vpn"}}
  outside: {WEFT}
`
	cameraProject = `services:
  cam: {image: IMAGE, container_name: cam, networks: {default: {driver_opts: {group: cam}}}}
networks:
  default: {WEFT, driver_opts: {deny: "cam -> any"}}
`
	commaFolder = "mkdir -p 'Photos, Videos'; cp compose.yaml 'Photos, Videos'; cd 'Photos, Videos'; "
)

var startsVPNProject = inOrder(needsCurrentCompose, composeFile(gatewayProject), shell("docker compose up -d"))

var projectCases = []remedyCase{
	{
		finding: "project-names-lost", when: "in a folder with a comma",
		setUp: inOrder(needsCurrentCompose, composeFile(twoServices+"networks: {default: {WEFT}}\n"), shell(commaFolder+"docker compose up -d")),
		fault: shell("docker network disconnect photosvideos_default shop-db; docker network connect photosvideos_default shop-db"),
		says:  []string{"except those in volumes", "--force-recreate db"},
		types: []string{"cd "},
		check: shell("docker inspect -f '{{range .NetworkSettings.Networks}}{{.Aliases}}{{end}}' shop-db | grep -E '[[ ]db'"),
	},
	{
		finding: "project-fell-back", when: "in a folder with a comma",
		setUp: inOrder(needsCurrentCompose, composeFile(twoServices), shell(commaFolder+"docker compose up -d; weft migrate --yes")),
		fault: shell(commaFolder + "docker compose -f compose.yaml down; docker compose -f compose.yaml up -d"),
		says:  []string{"weft migrate -f compose.yaml -p photosvideos"},
		types: []string{"cd "},
	},
	{
		finding: "arp-unannounced", when: "in Compose",
		setUp: inOrder(needsCurrentCompose,
			composeFile(twoServices+`networks: {default: {ipam: {driver: "weft:latest"}}}`), shell("docker compose up -d")),
		says:  []string{"`driver: weft:latest` `driver_opts: {mode: \"bridge\"}`", "except those in volumes"},
		first: composeFile(twoServices + "networks: {default: {WEFT, driver_opts: {mode: bridge}}}"),
		types: []string{"cd "},
	},
	{
		finding: "way-out-missing",
		setUp:   startsVPNProject,
		fault:   shell("docker compose stop vpn"),
		types:   []string{"docker start vpn"},
	},
	{
		finding: "way-out-bypassed", when: "by a network that weft cannot filter",
		setUp: startsVPNProject,
		fault: shell("docker network create -d macvlan -o parent=lan0 --subnet 10.201.0.0/24 side; docker network connect side web"),
		says:  []string{"from service web in its Compose file"},
		types: []string{"docker network disconnect side web"},
	},
	{
		finding: "way-out-bypassed", when: "by Docker's resolver",
		setUp: startsVPNProject,
		fault: shell("docker network connect bridge web"),
		says:  []string{"`dns: 1.1.1.1` to service web", "except those in volumes"},
		first: composeFile(strings.Replace(gatewayProject, "container_name: web,", "container_name: web, dns: 1.1.1.1,", 1)),
		types: []string{"cd "},
	},
	{
		finding: "group-missing",
		setUp:   inOrder(needsCurrentCompose, composeFile(cameraProject), shell("docker compose up -d")),
		fault:   shell("docker network disconnect shop_default cam; docker network connect --alias cam shop_default cam"),
		says:    []string{"group=cam", "except those in volumes"},
		types:   []string{"cd "},
	},
}

const (
	shopWithPolicy = `network --subnet 10.201.0.0/24 shop; start web --network shop
printf 'policy=closed\nallow any -> * tcp 80\n' | weft policy set shop -
weft publish web 8080:80`
	scrapeByPort = `echo 'scrape_configs: [{docker_sd_configs: [{}], relabel_configs: [
  {source_labels: [__meta_docker_port_private], regex: 9100, action: keep}]}]' >jobs.yml
docker tag ` + harness.Image + ` prometheus
docker run -d --name prometheus --network host -v "$PWD/jobs.yml:/prometheus.yml:ro" prometheus /probe serve tcp:9090`
)

var (
	publishesUnderPolicy = inOrder(needsNamesFromDocker, shell(shopWithPolicy))
	movesToWideNetwork   = shell("network wide; docker network connect wide web; docker network disconnect shop web")
	// forgetsShop keeps the port and the policy from returning in a later case.
	forgetsShop = shell("weft unpublish web 8080 || true; echo policy=open | weft policy set shop - || true")
)

// registersAgain restarts the plugin so that Docker 29 forgets which endpoints have published ports.
func registersAgain(u *siteUser) {
	registration := filepath.Join(u.e.State(u.t), "engine-registration")
	u.runs("docker plugin disable -f weft; rm -rf " + registration + "; docker plugin enable weft")
	u.e.WaitPlugin(u.t)
}

// namelessProject has no ipam, so weft learns no names. Its blanks are further keys of the service, and the network's options.
const namelessProject = `services:
  cam: {image: IMAGE, container_name: cam, %s}
networks:
  default: {driver: "` + harness.Driver + `", driver_opts: {%s}}
`

// frontAndBackProject has a backend whose name sorts first. Its blank is whether that is internal.
const frontAndBackProject = `services:
  web: {image: IMAGE, container_name: web, dns: 127.0.0.1, ports: ["8080:80"], networks: [back, front]}
networks:
  back: {WEFT, driver_opts: {egress_policy: none}, internal: %t}
  front: {WEFT}
`

var policyCases = []remedyCase{
	{
		finding: "dns-past-policy",
		setUp:   inOrder(needsCurrentCompose, composeFile(fmt.Sprintf(namelessProject, `ports: ["8080:80"]`, "")), shell("docker compose up -d")),
		fault:   prints("echo egress_policy=none | weft policy set shop_default -; docker restart cam", "DNS queries leave", "from cam"),
		says:    []string{"`dns: 127.0.0.1`"},
		first:   composeFile(fmt.Sprintf(namelessProject, `ports: ["8080:80"], dns: 127.0.0.1`, "")),
		types:   []string{"cd "},
		check:   lanReaches(harness.Host4+":8080", harness.Client4),
		leaves:  []string{"policy-overridden"},
		undo:    shell("weft policy forget shop_default --yes"),
	},
	{
		finding: "default-route-closed",
		setUp:   inOrder(needsCurrentCompose, composeFile(fmt.Sprintf(frontAndBackProject, false)), shell("docker compose up -d")),
		says:    []string{"`internal: true`"},
		first:   composeFile(fmt.Sprintf(frontAndBackProject, true)),
		types:   []string{"cd "},
		check:   lanReaches(harness.Host4+":8080", harness.Client4),
	},
	{
		finding: "deny-misses-container",
		setUp:   inOrder(needsCurrentCompose, composeFile(fmt.Sprintf(namelessProject, "", `deny: "cam -> internet"`)), shell("docker compose up -d")),
		fault:   prints("weft policy test cam internet tcp 443", "allowed"),
		says:    []string{"group: cam", "group: none"},
		first:   composeFile(fmt.Sprintf(namelessProject, "networks: {default: {driver_opts: {group: cam}}}", `deny: "cam -> internet"`)),
		types:   []string{"cd "},
		check:   prints("weft policy test cam internet tcp 443", "refused"),
	},
	{
		finding: "port-past-policy",
		setUp: inOrder(needsNamesFromDocker, shell(`docker network create proxy; network shop -o policy=closed -o allow='host -> * tcp 80'
start web --network proxy -p 8080:80; docker network connect shop web`)),
		fault: prints("weft policy test lan web tcp 80", "allowed by Docker"),
		types: []string{"weft migrate --network proxy"},
		check: func(u *siteUser) { awaitClosed(u.t, u.e.LAN.Client, publishedAtHost) },
	},
	{
		finding: "policy-lost",
		setUp:   shell("network shop; echo policy=closed | weft policy set shop -"),
		fault:   shell("docker network rm shop; network other; ! weft doctor --json | grep policy-lost; network shop"),
		says:    []string{"opens what it closed"},
		types:   []string{"weft policy forget shop"},
	},
	{
		finding: "policy-temporary",
		setUp:   shell("network shop; start web --network shop"),
		fault:   shell("echo policy=closed | weft policy set shop -"),
		types:   []string{"weft network update"},
		check:   prints("weft policy show shop", "from the stored policy shop", "policy=closed"),
		undo:    shell("docker rm -f web; docker network rm shop; weft policy forget shop"),
	},
	{
		finding: "port-withheld", when: "and forgotten",
		setUp: publishesUnderPolicy,
		fault: movesToWideNetwork,
		types: []string{"weft unpublish web"},
		check: shell("! weft ps | grep 8080"),
		undo:  forgetsShop,
	},
	{
		finding: "port-withheld", when: "and opened",
		setUp: publishesUnderPolicy,
		fault: movesToWideNetwork,
		says:  []string{"weft unpublish", "to every client that this network admits"},
		types: []string{"weft publish web"},
		check: lanReaches(harness.Host4+":8080", "web"),
		undo:  forgetsShop,
	},
	{
		finding: "port-lost",
		setUp: inOrder(onlySinceDocker(29, "move the ports themselves"), shell(`network -o com.docker.network.bridge.enable_icc=false admin
network rest; start db --network admin -p 8081:80; docker network connect rest db`)),
		fault: inOrder(registersAgain, shell("docker network disconnect admin db")),
		says:  []string{"to every client that its remaining networks admit"},
		types: []string{"docker restart db"},
		check: lanReaches(harness.Host4+":8081", "db"),
	},
	{
		finding: "ports-unknown",
		setUp:   shell("network metrics; start node --network metrics --expose 9100"),
		fault:   shell(scrapeByPort),
		says:    []string{"from a label", "may bypass policies"},
		types:   []string{"weft network update metrics -o egress=engine"},
	},
}

// instanceFlagCases come last, because the second plugin stays.
var instanceFlagCases = []remedyCase{
	{
		finding: "container-renamed", when: "beside a second plugin",
		setUp: inOrder(needsNamesFromDocker,
			func(u *siteUser) { u.e.Instance(u.t, "second", "INSTANCE=second") },
			shell("network back; start db --network back")),
		fault:   shell("docker rename db store"),
		types:   []string{"weft address rename db store --instance "},
		stopped: []string{"db"},
	},
}
