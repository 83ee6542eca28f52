// Package resolver is a DNS server for containers and their host.
//
// It owns the messages, the sockets, and the limits on both. [Config] decides who may query and which names exist;
// the package knows nothing of networks or hosts. It can forward other queries to this host's resolvers, and caches
// nothing.
//
// Entry points: [Run], [Lookup], [LookupAt], [CheckPort], [HostServers]. The plugin and the commands that configure the
// host's resolver share [HostAddress], [IsPrivate] and [IsProbeName].
package resolver
