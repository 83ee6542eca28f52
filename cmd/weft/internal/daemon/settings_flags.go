package daemon

import (
	"github.com/spf13/pflag"

	"github.com/weftnet/weft/internal/kernel/nft"
)

// NewSettings reads the settings from the environment of p, and adds the flags that override them to fs. The result is
// final once fs is parsed.
func NewSettings(p Process, fs *pflag.FlagSet) *Settings {
	s := &Settings{root: p.Root}
	fs.StringVar(&s.logLevel, "log-level", p.Env("LOG_LEVEL"), "panic, fatal, error, warn, info, debug or trace (LOG_LEVEL; default info)")
	fs.StringVar(&s.logFormat, "log-format", p.Env("LOG_FORMAT"), "plain for a log that adds the time itself, text, or json (LOG_FORMAT; default plain)")
	fs.StringVar(&s.pools, "pools", p.Env("POOLS"), "ranges for automatic subnets: cidr:size,... (POOLS; default: private ranges that the host does not use)")
	fs.StringVar(&s.scope, "scope", p.Env("SCOPE"), "local, or global for networks of a whole swarm (SCOPE; default local)")
	fs.StringVar(&s.instance, "instance", p.Env("INSTANCE"), "name that distinguishes two wefts on one host (INSTANCE; default local or global, by SCOPE)")
	fs.StringVar(&s.peers, "peers", p.Env("PEERS"), "other hosts of the cluster: host[:port],... (PEERS)")
	s.join = p.Env("JOIN") // JOIN has no flag, because it contains the cluster's key.
	fs.StringVar(&s.underlay, "underlay", p.Env("UNDERLAY"), "interface or address that carries traffic between hosts, or several, the preferred one first "+
		"(UNDERLAY; default: the one that leads to PEERS, else that of the default route)")
	fs.StringVar(&s.encrypt, "encrypt", p.Env("ENCRYPT"),
		"true or ipsec: overlay networks without -o encrypted= are encrypted between hosts (ENCRYPT; default false)")
	fs.StringVar(&s.grace, "grace", p.Env("GRACE"), "how long forwarding entries to an unreachable host are kept (GRACE; default 10m)")
	fs.StringVar(&s.history, "history", p.Env("HISTORY"), "how long the history of an address is kept; 0: not at all (HISTORY; default 720h)")
	fs.StringVar(&s.gossipPort, "gossip-port", p.Env("GOSSIP_PORT"),
		"port, TCP and UDP, for gossip between hosts (GOSSIP_PORT; default 7947, with SCOPE=global 7948)")
	fs.StringVar(&s.guard, "forward-guard", p.Env("FORWARD_GUARD"),
		"off: if weft turns IP forwarding on, the host forwards all traffic, not only that of containers (FORWARD_GUARD; default on)")
	fs.StringVar(&s.hostFirewall, "host-firewall", p.Env("HOST_FIREWALL"),
		"true: on new networks without -o host_firewall=, the host's firewall decides about connections from outside (HOST_FIREWALL; default false)")
	fs.StringVar(&s.hostBinding, "host-binding", p.Env("HOST_BINDING"),
		"IPv4 address on which new networks publish ports, unless -p or the network names another (HOST_BINDING; default: all)")
	fs.StringVar(&s.dnsDefaultRoute, "dns-default-route", p.Env("DNS_DEFAULT_ROUTE"),
		"true: containers with --dns get a default route on networks with egress_allow or an egress gateway (DNS_DEFAULT_ROUTE; default false)")
	fs.StringVar(&s.store.Endpoints, "store", p.Env("STORE"),
		"etcd://host:2379,... keeps shared records in etcd, etcds:// with TLS (STORE; default: files of this host, and PEERS)")
	fs.StringVar(&s.store.CA, "store-ca", p.Env("STORE_CA"), "file with the CA certificates for etcd (STORE_CA)")
	fs.StringVar(&s.store.Cert, "store-cert", p.Env("STORE_CERT"), "file with this host's certificate for etcd (STORE_CERT)")
	fs.StringVar(&s.store.Key, "store-key", p.Env("STORE_KEY"), "file with its key (STORE_KEY)")
	fs.StringVar(&s.store.User, "store-user", p.Env("STORE_USER"), "user of etcd (STORE_USER)")
	fs.StringVar(&s.metrics, "metrics", p.Env("METRICS"),
		"[address]:port for Prometheus; without an address, only this host is answered (METRICS; default: off)")
	s.store.Password = p.Env("STORE_PASSWORD")
	s.secret = p.Env("SECRET") // SECRET has no flag, because every user of the host can read a command line.
	fs.StringVar(&s.state, "state", "", "directory of the databases and of the socket for weft status (default "+DefaultState+", or "+DefaultState+"-INSTANCE)")
	fs.StringVar(&s.socket, "socket", "", "socket on which the engine finds the plugin (default "+DefaultSocket+", or .../weft-INSTANCE.sock)")
	// Tests ask for what an LXC container gets, because they cannot change the machine's limit.
	fs.IntVar(&nft.SocketBuffer, "nft-buffer", nft.SocketBuffer, "size of the buffers for nftables, in bytes")
	fs.Lookup("nft-buffer").Hidden = true
	return s
}
