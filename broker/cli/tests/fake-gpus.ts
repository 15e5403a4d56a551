/** A stand-in for `nvidia-smi` on a user's PATH. Its listings have the form of real ones, and files steer it. */
import { readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { User } from './user.js';

/** What the real program prints, with exit code 18, between an upgrade of the driver and the next boot. */
export const MISMATCH = 'Failed to initialize NVML: Driver/library version mismatch';

const SCRIPT = `#!/bin/sh
cd "\${0%/*}/../smi" || exit
echo "$1" >> calls
mkdir running || echo overlap >> calls
while [ -e hang ]; do sleep 0.05; done
rmdir running
if [ -e fault ]; then echo '${MISMATCH}'; echo 'NVML library version: 580.159'; exit 18; fi
[ "$2" = --format=csv,noheader,nounits ] || exit 2
case $1 in
  --query-gpu=index,uuid,name,memory.total,memory.used,memory.free,mig.mode.current)
    [ -s cards ] || { echo 'No devices were found'; exit 6; }
    cat cards ;;
  --query-compute-apps=gpu_uuid,pid,used_memory,process_name) cat programs ;;
  *) exit 2 ;;
esac
`;
const TOTAL_MIB = 24_564;
/** The driver keeps this much, which counts neither as used nor as free. */
const RESERVED_MIB = 470;

export class FakeGpus {
  #programs = [];

  constructor(
    private readonly user: User,
    private readonly count = 2,
  ) {
    user.write('bin/nvidia-smi', SCRIPT, 0o700);
    user.write('smi/calls');
    this.#list();
  }

  static uuid(card: number) {
    return `GPU-${String(card).repeat(8)}-1f2e-3d4c-5b6a-0123456789ab`;
  }

  allocate(card: number, pid: number, gib: number, name = '/usr/bin/python3') {
    this.#programs.push({ card, pid, mib: gib * 1024, name });
    this.#list();
  }

  free(pid: number) {
    this.#programs = this.#programs.filter((each) => each.pid !== pid);
    this.#list();
  }

  set(state: 'fault' | 'hang', isOn: boolean) {
    if (isOn) this.user.write(`smi/${state}`);
    else rmSync(join(this.user.dir, 'smi', state));
  }

  /** The first argument of each call, and `overlap` for a call that began while another ran. */
  get calls() {
    return readFileSync(join(this.user.dir, 'smi/calls'), 'utf8').split('\n').filter(Boolean);
  }

  #list() {
    const cards = Array.from({ length: this.count }, (_, card) => {
      const used = this.#programs.reduce((sum, each) => sum + (each.card === card ? each.mib : 0), 1);
      const sizes = [TOTAL_MIB, used, TOTAL_MIB - RESERVED_MIB - used];
      return [card, FakeGpus.uuid(card), 'NVIDIA GeForce RTX 4090', ...sizes, '[N/A]'];
    });
    const programs = this.#programs.map(({ card, pid, mib, name }) => [FakeGpus.uuid(card), pid, mib, name]);
    for (const [name, rows] of Object.entries({ programs, cards })) {
      this.user.write('smi/next', rows.map((row) => `${row.join(', ')}\n`).join(''));
      renameSync(join(this.user.dir, 'smi/next'), join(this.user.dir, 'smi', name));
    }
  }
}
