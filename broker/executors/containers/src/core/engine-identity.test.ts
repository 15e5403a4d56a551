import { expect, it } from 'vitest';
import { type EngineAnswers, identifyEngine } from './engine-identity.js';

const podman = (Version: string): EngineAnswers['version'] => ({
  Version: '4.9.9',
  Components: [{ Name: 'Podman Engine', Version }],
});

it.each<[string, Partial<EngineAnswers>, object | string]>([
  ['Docker 26', { version: { Version: '26.1.5+dfsg1' } }, { container: 'docker', containerMode: 'rootful' }],
  ['the oldest Docker', { version: { Version: '24.0.0' } }, { container: 'docker' }],
  ['the oldest Podman', { version: podman('4.6.0') }, { container: 'podman', version: '4.6.0' }],
  [
    'a rootless engine',
    { version: podman('5.4.2'), info: { SecurityOptions: ['name=seccomp,profile=default', 'name=rootless'] } },
    { container: 'podman', containerMode: 'rootless' },
  ],
  [
    'Docker Desktop',
    { version: { Version: '27.0.1' }, info: { OperatingSystem: 'Docker Desktop' } },
    { containerMode: 'vm' },
  ],
  ['any engine on a Mac', { version: { Version: '27.0.1' }, platform: 'darwin' }, { containerMode: 'vm' }],
  [
    'Docker 20',
    { version: { Version: '20.10.24+dfsg1' } },
    'Docker Engine 20.10.24+dfsg1 is too old; install 24.0 or newer',
  ],
  ['Podman 4.5', { version: podman('4.5.1') }, 'Podman 4.5.1 is too old; install 4.6 or newer'],
  ['no version', { version: {} }, 'the container engine does not say its version'],
])('%s', (_name, answers, expected) => {
  const found = identifyEngine({ version: {}, info: {}, platform: 'linux', ...answers });
  if (typeof expected === 'string') expect(found).toBe(expected);
  else expect(found).toMatchObject(expected);
});
