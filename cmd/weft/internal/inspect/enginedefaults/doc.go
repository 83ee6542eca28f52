// Package enginedefaults translates the defaults that the administrator has given Docker into weft's settings and
// options. `weft install` and `weft network create` apply the result, and `weft doctor` compares with it. It does no I/O.
//
// Entry points: [Pools], [PortSettings] and [Missing].
package enginedefaults
