/**
 * Lists the flags of Bencher's `runner up` that have no effect here. They are accepted so that an existing command line
 * still works.
 */
export const IGNORED_FLAGS: readonly { readonly why: string; readonly flags: readonly string[] }[] = [
  { why: 'a spec without a sandbox runs in a container, never on the host', flags: ['--danger-allow-no-sandbox'] },
  {
    why: 'reelhost never updates itself',
    flags: ['--no-auto-update', '--update-channel <name>', '--max-download-size <bytes>'],
  },
  {
    why: 'a result must fit one message as a whole; see --max-message-bytes',
    flags: ['--max-output-size <bytes>', '--max-file-count <n>'],
  },
  { why: 'links are resolved inside the container', flags: ['--max-symlinks <n>'] },
  { why: 'output is complete when the container exits', flags: ['--grace-period <sec>'] },
  { why: 'there is no microVM; see --log-level', flags: ['--sandbox-log-level <level>'] },
  {
    why: "there is no microVM to jail; a benchmark runs as its image's user",
    flags: ['--jail-uid <n>', '--jail-gid <n>'],
  },
  { why: 'reelhost never pauses for a RAID array', flags: ['--no-raid-pause'] },
  {
    why: 'reelhost does not tune the host',
    flags: [
      ...['--no-tuning', '--aslr', '--smt', '--turbo', '--nmi-watchdog', '--numa-balancing', '--timer-migration'],
      ...['--soft-watchdog', '--ksm', '--cstates', '--no-irq-steering', '--no-cpuset-partition'],
      ...['--swappiness <n>', '--governor <name>', '--perf-event-paranoid <n>', '--thp <mode>'],
    ],
  },
];
