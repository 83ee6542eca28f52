// Package hostdns makes the host's own resolver forward chosen domains to weft: systemd-resolved, the dnsmasq service,
// or NetworkManager's dnsmasq.
//
// It owns one configuration file for each instance, and the rule for which domains may be forwarded. It never changes
// /etc/resolv.conf. Only commands change the host; the plugin cannot see these files.
//
// Entry points: [CheckDomain], [Host.Domains], [Host.Send], [Host.CheckLookup], [Host.Remove], [Files].
package hostdns
