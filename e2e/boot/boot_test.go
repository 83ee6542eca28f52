//go:build e2e

package boot

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestMain(m *testing.M) {
	waittest.Timeout = 15 * time.Minute // A boot or an installation takes minutes in the emulator.
	os.Exit(m.Run())
}

func TestGuaranteesHoldOnBootedHost(t *testing.T) {
	for _, arch := range []string{"amd64", "arm64"} {
		t.Run(arch, func(t *testing.T) {
			t.Parallel()
			s := &site{t: t, lan: newLAN(t)}
			s.host = newHost(t, arch, s.lan.cable)
			s.host.powerOn()
			s.installAndTypeFirstExample()
			s.publishPortsUnderPolicy()
			if arch == "amd64" {
				s.addVLAN(10, "macvlan")
				s.addVLAN(20, "ipvlan")
			} else {
				s.host.run("weft address pin --network lan --yes")
			}
			s.checkGuarantees("the setup")

			s.host.run("mkdir -p /etc/docker; cat >/etc/docker/daemon.json <<END\n" + fixedResolver(t) + "\nEND")
			s.host.reboot()
			s.checkGuarantees("a reboot")
			s.host.run(`[ "$(journalctl -b -u docker | grep -c 'restored: nft add element')" = 1 ]`)
			s.host.run("weft doctor")

			s.growToFiveNetworksAndTenContainers()
			s.host.run("dpkg -i later.deb")
			s.host.run("weft install")
			s.checkGuarantees("an upgrade")

			s.cutPowerOfHostAndRouter()
			s.checkGuarantees("a power cut")
			s.host.run(`weft status --json | grep '"version": "` + laterVersion + `"'`)
			s.host.run("docker exec web busybox nslookup -type=a laptop.test")

			s.host.reboot(slowBoard)
			s.checkGuarantees("a reboot of a slow board")
			s.host.run("journalctl -b -u docker -o short-monotonic | grep plugin=")
			s.host.run("docker exec shop busybox wget -qO- http://127.0.0.1:81/hostname") // The closed port has a server.
			s.host.run("weft doctor")
		})
	}
}

// fixedResolver returns the manual's daemon.json for containers that start before the host has a resolver.
func fixedResolver(t *testing.T) string {
	t.Helper()
	block := harness.CodeBlock(t, "../../docs/troubleshooting.md", `"dns"`)
	return strings.TrimPrefix(block, "json")
}

// site is a host on a LAN, with what the LAN expects of its containers.
type site struct {
	t        *testing.T
	lan      *lan
	host     *host
	networks int
	servers  []server
}

// server is a container as the LAN first saw it.
type server struct {
	name, hostname string
	ip, port       string
	mac            string // empty for a published port
	leaseholder    string // the MAC address in its lease, which differs with ipvlan
}

func (s *site) installAndTypeFirstExample() {
	s.host.run("uname -rm; docker version -f '{{.Server.Version}}'")
	s.host.run("tar -xf /dev/vdb; sh -e import-nginx.sh")
	s.host.run("dpkg -i first.deb")
	s.host.run("weft install")
	s.host.run(harness.CodeBlock(s.t, "../../README.md", "weft network create lan --lan"))
	s.networks++
	s.host.run("docker update --restart always web")
	s.host.run("docker exec web busybox grep 'docker-default (enforce)' /proc/1/attr/current")
	s.expectOnLAN("web")
}

// publishPortsUnderPolicy publishes two ports, and closes one of them.
func (s *site) publishPortsUnderPolicy() {
	s.createNetwork("shop --subnet 10.1.0.0/24")
	shop := s.publish("shop", "8080", "--network name=shop,driver-opt=group=web,ip=10.1.0.5 -p 8081:81")
	shop.port = "8081"
	s.awaitAnswer(shop)
	s.host.run(`printf 'policy=closed\nallow lan -> web tcp 80\n' >policy; weft policy set shop policy`)
	s.lan.watchClosed(hostAddress + ":8081")
	s.lan.watchClosed("10.1.0.5:81") // by a route through the host, which needs no policy to be closed
}

// addVLAN adds a network and a container that are named after their mode.
func (s *site) addVLAN(vlan uint16, mode string) {
	s.createNetwork(fmt.Sprintf("%s --lan --parent ens3.%d -o mode=%[1]s --subnet %[3]s/24 --gateway %s",
		mode, vlan, addressIn(vlan, 0), addressIn(vlan, 1)))
	s.host.run(fmt.Sprintf("docker run -d --restart always --name %s --network %[1]s nginx", mode))
	s.expectOnLAN(mode)
}

// cutPowerOfHostAndRouter starts the router, without its leases, only after the containers are back.
func (s *site) cutPowerOfHostAndRouter() {
	s.host.cutPower()
	s.lan.routerOff()
	s.lan.forgetLeases()
	s.host.powerOn(clockInThePast)
	s.host.run(`date; [ "$(date +%s)" -lt "$(stat -c %Y later.deb)" ]`)
	s.checkAllRun()
	for _, c := range s.servers {
		if c.mac != "" { // The host itself has no address yet.
			s.awaitAnswer(c)
		}
	}
	s.lan.routerOn()
}

// growToFiveNetworksAndTenContainers also gives the host a cluster's password, and an overlay network.
func (s *site) growToFiveNetworksAndTenContainers() {
	s.host.run("weft set SECRET='one password for all hosts'")
	s.createNetwork("blue --overlay -o egress=driver")
	networks := []string{"blue", "name=shop,driver-opt=group=web"}
	for s.networks < 5 {
		name := fmt.Sprintf("net%d", s.networks)
		s.createNetwork(name)
		networks = append(networks, name)
	}
	for n := len(s.servers); n < 10; n++ {
		s.publish(fmt.Sprintf("app%d", n), fmt.Sprint(9000+n), "--network "+networks[n%len(networks)])
	}
	s.host.run("weft set PEERS=192.168.1.11 SECRET=password") // That host is off.
}

func (s *site) createNetwork(arguments string) {
	s.host.run("weft network create " + arguments)
	s.networks++
}

// publish starts a container that the LAN reaches at a port of the host.
func (s *site) publish(name, port, flags string) server {
	s.host.run(fmt.Sprintf("docker run -d --restart always --name %s --hostname %[1]s -p %s:80 %s nginx", name, port, flags))
	c := server{name: name, hostname: name, ip: hostAddress, port: port}
	s.servers = append(s.servers, c)
	return c
}

// expectOnLAN notes the IP and MAC addresses that a running container must keep.
func (s *site) expectOnLAN(name string) {
	c := server{name: name, port: "80"}
	out := s.host.run("docker inspect -f '{{.Config.Hostname}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' " + name)
	c.hostname, c.ip, _ = strings.Cut(out, " ")
	s.awaitAnswer(c)
	c.mac = s.lan.neighborMAC(c.ip)
	c.leaseholder = s.lan.leaseholder(c.ip)
	if c.mac == "" || c.leaseholder == "" {
		s.t.Fatalf("the laptop or the router does not know %+v", c)
	}
	s.servers = append(s.servers, c)
}

// checkGuarantees checks that the containers are back at their addresses. Closed ports are watched all the time.
func (s *site) checkGuarantees(after string) {
	s.t.Helper()
	s.checkAllRun()
	for _, c := range s.servers {
		s.awaitAnswer(c)
		if c.mac == "" {
			continue
		}
		if mac := s.lan.neighborMAC(c.ip); mac != c.mac {
			s.t.Fatalf("after %s, %s has the MAC address %s instead of %s", after, c.name, mac, c.mac)
		}
		waittest.Until(s.t, "the router has the lease of "+c.name, func() bool { return s.lan.leaseholder(c.ip) == c.leaseholder })
	}
	s.t.Logf("after %s, %d containers answer at their addresses", after, len(s.servers))
}

// checkAllRun need not wait: Docker starts containers before it reports to systemd, and does not try again.
func (s *site) checkAllRun() {
	s.t.Helper()
	running := strings.Fields(s.host.run("docker ps -f status=running --format '{{.Names}}'"))
	if len(running) != len(s.servers) {
		s.t.Fatalf("%d of %d containers run", len(running), len(s.servers))
	}
}

func (s *site) awaitAnswer(c server) {
	s.t.Helper()
	waittest.For(s.t, c.name+" answers the laptop", func() error {
		hostname, err := s.lan.hostnameAt(c.ip + ":" + c.port)
		if err == nil && hostname != c.hostname {
			s.t.Fatalf("%q answers at the address of %s", hostname, c.name)
		}
		return err
	})
}
