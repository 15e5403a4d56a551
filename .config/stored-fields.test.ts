/**
 * Fails when a stored field is renamed or removed. Such a change compiles and passes every test that reads what it has
 * written, but loses the value in the data of earlier releases. The test needs a build.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { expect, test } from 'vitest';

const TYPES = fileURLToPath(new URL('stored-types.ts', import.meta.url));
const LIST = new URL('stored-fields.txt', import.meta.url);

test('every stored field keeps its name', () => {
  const listed = readFileSync(LIST, 'utf8').trimEnd().split('\n');
  const declared = declaredFields();
  const lost = listed.filter((path) => !declared.includes(path));
  expect(lost, 'Stored data still has these fields. Restore their names in the code').toEqual([]);
  const added = declared.filter((path) => !listed.includes(path));
  expect(added, `Add these new fields to .config/stored-fields.txt:\n${added.join('\n')}\n`).toEqual([]);
});

/** Returns the path of every field in stored-types.ts, such as `watch/state.edit.job`. */
function declaredFields(): string[] {
  const options = { module: ts.ModuleKind.NodeNext, lib: ['lib.es2023.d.ts'], types: [], strict: true };
  const host = { ...ts.createCompilerHost(options), jsDocParsingMode: ts.JSDocParsingMode.ParseNone };
  const program = ts.createProgram([TYPES], options, host);
  const checker = program.getTypeChecker();
  const source = program.getSourceFile(TYPES) as ts.SourceFile;
  // `Pick` yields a field even if its type has lost that field, so only the compiler's error reveals the loss.
  expect(ts.formatDiagnostics(program.getSemanticDiagnostics(source), host)).toBe('');
  const table = checker.getTypeAtLocation(source.statements.find(ts.isInterfaceDeclaration) as ts.Node);
  const paths = table.getProperties().flatMap((label) => pathsIn(checker, checker.getTypeOfSymbol(label), label.name));
  return [...new Set(paths)].sort();
}

/** Lists the fields below `path`. `[]` stands for an array's elements, and `*` for a record's values. */
function pathsIn(checker: ts.TypeChecker, type: ts.Type, path: string, ancestors: readonly ts.Type[] = []): string[] {
  if (type.flags & ts.TypeFlags.Any)
    throw new Error(`${path} has no known type. Run \`npm run build\`, or give it one`);
  if (ancestors.includes(type)) return [];
  const below = (inner: ts.Type | undefined, innerPath: string): string[] =>
    inner === undefined ? [] : pathsIn(checker, inner, innerPath, [...ancestors, type]);
  if (type.isUnion()) {
    const objects = type.types.filter(isObject);
    const merged = objects.flatMap((member) => below(member, path));
    if (objects.length < 2) return merged;
    // Each member is also listed under its tag, because another member's field of the same name would hide a rename.
    const tagged = objects.flatMap((member) =>
      tagsOf(checker, member).flatMap((tag) => below(member, `${path}(${tag})`)),
    );
    return [...merged, ...tagged];
  }
  if (!isObject(type)) return [];
  if (checker.isArrayLikeType(type)) return below(type.getNumberIndexType(), `${path}[]`);
  const fields = type.getProperties().flatMap((field) => {
    const fieldPath = `${path}.${field.name}`;
    return [fieldPath, ...below(checker.getTypeOfSymbol(field), fieldPath)];
  });
  return [...fields, ...below(type.getStringIndexType(), `${path}.*`)];
}

function isObject(type: ts.Type): boolean {
  return type.isIntersection() ? type.types.every(isObject) : (type.flags & ts.TypeFlags.Object) !== 0;
}

/** Returns the values of the fields that allow only one string, such as `fail` for `type: 'fail'`. */
function tagsOf(checker: ts.TypeChecker, member: ts.Type): string[] {
  const types = member.getProperties().map((field) => checker.getTypeOfSymbol(field));
  return types.flatMap((type) => (type.isStringLiteral() ? type.value : []));
}
