import { expect, it } from 'vitest';
import { isSetByHost, withCards } from './cuda-variables.js';

const [VISIBLE, ORDER] = ['CUDA_VISIBLE_DEVICES', 'CUDA_DEVICE_ORDER'];
const units = { gpu: ['1', '3'] };
const ofScript = withCards({}, { units: { gpu: ['2'] }, cards: 'declared' });

it.each([
  ['found', {}, [], false, '1,3 PCI_BUS_ID'],
  ['declared', { [VISIBLE]: '0', [ORDER]: 'FASTEST_FIRST' }, [], false, '1,3 PCI_BUS_ID'],
  ['found', { [ORDER]: 'FASTEST_FIRST' }, [ORDER], false, '1,3 FASTEST_FIRST'],
  ['found', { [VISIBLE]: '0,1' }, [VISIBLE], false, '0,1 PCI_BUS_ID'],
  ['declared', { [VISIBLE]: '0,1' }, [VISIBLE], false, '0,1 -'],
  ['found', { [VISIBLE]: '1,3' }, [], true, '- PCI_BUS_ID'],
  ['found', { [ORDER]: 'FASTEST_FIRST' }, [], true, '- FASTEST_FIRST'],
  ['declared', { [VISIBLE]: '0,1' }, [], true, '0,1 -'],
  ['declared', ofScript, [], true, '- PCI_BUS_ID'],
  [undefined, { [VISIBLE]: '0' }, [], false, '0 -'],
])('on %s cards, %j with the chosen %j and {uses.gpu} %s becomes %s', (cards, env, variables, namesCards, wanted) => {
  const given = withCards(env, { units, cards }, { variables, namesCards });
  expect(`${given[VISIBLE] ?? '-'} ${given[ORDER] ?? '-'}`).toBe(wanted);
  expect(isSetByHost(given)).toBe(given[VISIBLE] === '1,3');
});

it('does not take a value that a script has changed for the host’s', () => {
  expect([isSetByHost(ofScript), isSetByHost({ ...ofScript, [VISIBLE]: '0' })]).toEqual([true, false]);
});
