import { type ComponentProps, type ReactNode, useState } from 'react';
import { type Phrase, t } from '../i18n/translate';

/** Reads a submitted field. It returns '' for a checkbox that is off. */
export type Fields = (name: string) => string;

export function Form({
  onSubmit,
  ...props
}: {
  onSubmit: (field: Fields) => void;
  className?: string;
  children: ReactNode;
}) {
  return (
    <form
      {...props}
      onSubmit={(event) => {
        event.preventDefault();
        const data = new FormData(event.currentTarget);
        onSubmit((name) => data.getAll(name).join(','));
      }}
    />
  );
}

/** Tracks a form's request, and ignores another submission while it runs. */
export function useSubmit(action: (field: Fields) => Promise<void>) {
  const [state, setState] = useState<{ busy?: boolean; error?: Error }>({});
  const submit = (field: Fields) => {
    if (state.busy) return;
    setState({ busy: true });
    action(field).then(
      () => setState({}),
      (error: Error) => setState({ error }),
    );
  };
  return { ...state, submit };
}

export function Field({ label, hint, children }: { label: Phrase; hint?: Phrase; children: ReactNode }) {
  return (
    <label className="field">
      <span>{t(label)}</span>
      {children}
      {hint && <small>{t(hint)}</small>}
    </label>
  );
}

export function Input({ label, hint, ...props }: { label: Phrase; hint?: Phrase } & ComponentProps<'input'>) {
  return (
    <Field label={label} hint={hint}>
      <input autoComplete="off" spellCheck={false} {...props} />
    </Field>
  );
}

export function Select({
  label,
  values,
  children,
  ...props
}: { label: Phrase; values?: readonly string[] } & ComponentProps<'select'>) {
  return (
    <Field label={label}>
      <select {...props}>
        {children}
        {values?.map((value) => (
          <option key={value}>{value}</option>
        ))}
      </select>
    </Field>
  );
}

export function Checkbox({ children, ...props }: ComponentProps<'input'>) {
  return (
    <label className="checkbox">
      <input type="checkbox" {...props} />
      {children}
    </label>
  );
}
