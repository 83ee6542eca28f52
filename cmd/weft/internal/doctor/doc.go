// Package doctor checks this host and reports each problem with its consequence and its remedy. It also builds the
// archive of `weft support`.
//
// A check is a function from facts to findings, without I/O. [Facts.Read] collects the host's facts; the caller
// adds those of the plugins and the engine. The texts of findings are in cmd/weft/internal/report/health.
//
// It changes nothing on the host.
//
// Entry points: [Facts.Read], [Facts.Document], [Facts.Left], [Document.Print], [Pack].
package doctor
