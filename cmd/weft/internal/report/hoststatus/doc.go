// Package hoststatus is the plugin's status report: its networks, endpoints, pools, cluster peers, repairs and
// findings.
//
// It owns the document of `weft status --json` and its text form. It queries neither the plugin's components nor
// the kernel: [NewWatch] takes the functions that do.
//
// Entry points: [Host], [Host.Print], [Host.Findings], [Watch].
package hoststatus
