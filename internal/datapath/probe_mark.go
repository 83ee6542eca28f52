package datapath

// ProbeMark is a packet's mark only while the firewall looks up the route back in the main table.
const ProbeMark = Group & ProbeMask

// ProbeMask selects the bits that the link groups of all instances share.
const ProbeMask = 0xff000000
