/** Creates fake /sys and /dev entries for GPUs under a test's folder. Regular files stand in for the device nodes. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { ShownDevices } from '../sandbox/sandbox.js';
import { gpuDevices } from './gpu-devices.js';

export const [INTEL, AMD, NVIDIA] = ['0x8086', '0x1002', '0x10de'] as const;

export function addFile(root: string, path: string, text = ''): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

/** Adds a relative link, like those in sysfs. */
export function addLink(root: string, path: string, target: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  symlinkSync(relative(dirname(path), target), join(root, path));
}

/** Adds a GPU with the node `renderD<minor>`. Without a vendor, it adds the virtual GPU of WSL 2. */
export function addGpu(root: string, minor: number, vendor: string | undefined, number = `226:${minor}`): void {
  const slot = `0000:0${minor - 128}:00.0`;
  const device = vendor === undefined ? '/sys/devices/platform/vgem' : `/sys/devices/pci0000:00/${slot}`;
  const drm = `${device}/drm/renderD${minor}`;
  addFile(root, `${drm}/dev`, `${number}\n`);
  addLink(root, `${drm}/device`, device);
  addLink(root, `/sys/class/drm/renderD${minor}`, drm);
  addLink(root, `/sys/dev/char/${number}`, drm);
  addFile(root, `/dev/dri/renderD${minor}`);
  addFile(root, `/dev/dri/card${minor - 128}`);
  if (vendor === undefined) return;
  addLink(root, `${device}/subsystem`, '/sys/bus/pci');
  addFile(root, `${device}/uevent`, `PCI_SLOT_NAME=${slot}\n`);
  for (const name of ['vendor', 'device', 'subsystem_vendor', 'subsystem_device'])
    addFile(root, `${device}/${name}`, `${vendor}\n`);
}

/** Adds NVIDIA's own driver, as it is before the first CUDA program has created `nvidia-uvm`. */
export function addNvidiaDriver(root: string): void {
  for (const name of ['nvidiactl', 'nvidia0']) addFile(root, `/dev/${name}`);
  for (const name of ['nvidia', 'nvidia_uvm']) addFile(root, `/sys/module/${name}/initstate`, 'live\n');
  addFile(root, '/sys/module/nvidia/version', '999.0\n');
}

/** Creates a fake NVIDIA, Intel and AMD GPU under `root`, and returns the devices that a job gets for each. */
export function gpuProfiles(root: string): Record<'NVIDIA' | 'Intel' | 'AMD', ShownDevices> {
  addNvidiaDriver(root);
  addGpu(root, 128, INTEL);
  addGpu(root, 129, AMD);
  return {
    NVIDIA: gpuDevices('nvenc', undefined, root) as ShownDevices,
    Intel: gpuDevices('qsv', undefined, root) as ShownDevices,
    AMD: gpuDevices('vaapi', '/dev/dri/renderD129', root) as ShownDevices,
  };
}
