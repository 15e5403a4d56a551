import { expect, test } from 'vitest';
import { isPython } from './python-command.js';

test.each([
  'python3 train.py -E',
  '.venv/bin/python -B -m train -S',
  'python3.13t -Bc -I',
  'python -W error::SyntaxWarning -XI train.py',
  'env SEED=1 python3 train.py',
])('%s runs a sitecustomize from PYTHONPATH', (command) => expect(isPython(command.split(' '))).toBe(true));

test.each([
  'python3 -I train.py',
  'python3 -BEm train',
  'python3 -W ignore -S train.py',
  'env PYTHONPATH=src python3 train.py',
  'env -i python3 train.py',
  'env A=/bin/python',
  'python3-config --libs',
  'sh -c python3',
])('%s is left alone', (command) => expect(isPython(command.split(' '))).toBe(false));
